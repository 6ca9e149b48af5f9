config_lib = static_library('config',
  'config.c', 'config_check.c', 'config_environment.c', 'config_file.c', 'config_log.c', 'config_man.c', 'config_print.c', 'config_table.c', 'config_unused.c', 'config_url.c', 'config_value.c',
  c_args: '-DMAROON_VERSION="@0@"'.format(meson.project_version()),
  include_directories: root_inc, implicit_include_directories: false, dependencies: common_dep)
config_dep = declare_dependency(link_with: config_lib, include_directories: root_inc, dependencies: common_dep)

commit_h = vcs_tag(command: ['sh', meson.current_source_dir() / 'commit.sh'], input: 'commit.h.in', output: 'commit.h', fallback: 'unknown')
version_dep = declare_dependency(link_with: static_library('version', 'config_version.c', commit_h, dependencies: config_dep,
  implicit_include_directories: false))

config_docs = executable('config-docs', 'config_docs.c', dependencies: config_dep,
  implicit_include_directories: false)
