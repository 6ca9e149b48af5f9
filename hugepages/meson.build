# The control plane uses this too, and needs nothing of the data plane.
system_lib = static_library('system', ['system.c', 'preflight/groups.c'], include_directories: root_inc)
hugepages_lib = static_library('hugepages', ['pages.c', 'record.c', 'need.c'], include_directories: root_inc, link_with: system_lib,
  dependencies: [config_dep, net_config_dep, stages_dep])
# Of the net and the stages only their sums are used: no DPDK library is linked.
hugepages_dep = declare_dependency(link_with: hugepages_lib, include_directories: root_inc,
  dependencies: [config_dep, net_config_dep, stages_dep])
hugepages_tool = executable('maroon-hugepages', 'main.c', dependencies: hugepages_dep, install: true, install_dir: get_option('sbindir'),
  c_args: '-DMAROON_VERSION="@0@"'.format(meson.project_version()), implicit_include_directories: false)
