project('maroon', 'c',
  version: '0.3.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0.0',
  default_options: ['c_std=gnu11', 'warning_level=2', 'buildtype=release', 'b_ndebug=false', 'debug=true'])

cc = meson.get_compiler('c')
fs = import('fs')
add_project_arguments(cc.get_supported_arguments(
  '-D_GNU_SOURCE', '-Wshadow', '-Wconversion', '-Wswitch-enum', '-Wstrict-prototypes', '-Wmissing-prototypes',
  '-Wpointer-arith', '-Wvla', '-fno-common', '-fno-omit-frame-pointer'), language: 'c')
# gcc clears and copies structs of some cache lines by `rep stos` and `rep movs`, whose start costs more than the work.
add_project_arguments(cc.get_supported_arguments('-mmemset-strategy=unrolled_loop:256:noalign,libcall:-1:noalign',
  '-mmemcpy-strategy=unrolled_loop:128:noalign,libcall:-1:noalign'), language: 'c')
if host_machine.cpu_family() == 'x86_64'
  add_project_arguments('-march=x86-64-v2', language: 'c') # DPDK asks for SSE4.2 as well
endif

if get_option('perf_marks')
  add_project_arguments('-DMAROON_PERF_MARKS', language: 'c')
endif

# What training did not reach (perf/train.py) is made as without it, not for size.
if get_option('b_pgo') == 'use'
  add_project_arguments(cc.get_supported_arguments('-fprofile-partial-training', '-mstringop-strategy=libcall', '-Wno-missing-profile', '-Wno-coverage-mismatch'), language: 'c')
endif

root_inc = include_directories('.', 'include')

# Running maroon takes no test library: without it tests and perf are left out.
build_tests = get_option('tests')
if build_tests and not dependency('cmocka', required: false).found()
  message('cmocka is not installed: the tests and the instruments of perf are left out')
  build_tests = false
endif

# Rooms, in the order in which they are built. Each defines <room>_dep, and may include headers of its own and of those named behind
# it, no others (tests/style).
foreach room : [
  ['proto', []],
  ['common', ['proto']],
  ['config', ['proto', 'common']],
  ['security', ['proto', 'common', 'config']],
  ['common/http', ['common']],
  ['schema', []],
  ['wasm', ['proto', 'common', 'schema']],
  ['applications', ['common', 'schema', 'wasm']],
  ['dataplane/replica', ['proto', 'common']],
  ['dataplane/net', ['proto', 'common', 'config', 'security']],
  ['dataplane/port', ['proto', 'common', 'dataplane/net', 'security']],
  ['dataplane/journal', ['proto', 'common']],
  ['runtime', ['proto', 'common', 'schema', 'wasm']],
  ['dataplane/stages', ['proto', 'common', 'config', 'dataplane/replica', 'dataplane/net', 'dataplane/port', 'dataplane/journal', 'runtime', 'wasm', 'security']],
  ['hugepages', ['common', 'config', 'dataplane/net', 'dataplane/stages']],
  ['preflight', ['common', 'config', 'applications', 'dataplane/net', 'dataplane/stages', 'hugepages', 'security']],
  ['gateway', ['proto', 'common', 'config', 'schema', 'applications', 'dataplane/net', 'dataplane/port', 'runtime', 'preflight', 'hugepages', 'common/http', 'security']],
  ['controlplane', ['proto', 'common', 'config', 'schema', 'wasm', 'applications', 'dataplane/journal', 'dataplane/stages', 'runtime', 'common/http', 'security']],
  ['trace', ['proto', 'common', 'schema', 'runtime', 'gateway']],
  ['sql', ['proto', 'common', 'schema', 'runtime', 'gateway']],
  ['ctl', ['proto', 'common', 'config', 'schema', 'wasm', 'applications', 'dataplane/journal', 'runtime', 'gateway', 'controlplane', 'common/http', 'security', 'sql', 'trace']],
  ['reader', ['proto', 'common', 'config', 'schema', 'wasm', 'applications', 'dataplane/stages', 'runtime', 'gateway', 'controlplane', 'common/http', 'security', 'sql', 'trace']],
  ['sink', ['common', 'common/http', 'security']],
  ['node', ['common', 'config', 'applications', 'dataplane/net', 'dataplane/stages', 'hugepages', 'preflight', 'controlplane', 'security']],
]
  subdir(room[0])
  if room[0] == 'schema' # the runtime has tables of its own
    protoc_gen_maroon = executable('protoc-gen-maroon', plugin_sources, dependencies: schema_dep, install: true)
  endif
endforeach

# What an application in a shared object calls.
export_api = ['-Wl,--dynamic-list=' + meson.current_source_dir() / 'applications/api.list', '-Wl,--undefined=mrn_row_get', '-Wl,--undefined=mrn_scan_begin']
maroon_node = executable('maroon-node', node_sources, include_directories: root_inc, install: true, dependencies: node_deps, link_args: export_api)
maroon_gateway = executable('maroon-gateway', gateway_server_sources, include_directories: root_inc, install: true,
  dependencies: [allocator_dep, common_dep, config_dep, version_dep, net_config_dep, preflight_dep, gateway_dep, transcode_dep, tasks_proto_dep, http_client_dep, runtime_dep,
                 wslay_dep, md_dep, sodium_dep, nghttp2_dep, gnutls_dep, zlib_dep, cjose_dep], link_args: export_api)
maroonctl_exe = executable('maroonctl', ctl_sources, gateway_outside_rest_sources, include_directories: root_inc, install: true,
  dependencies: [common_dep, controlplane_dep, config_dep, version_dep, journal_dep, restore_dep, sql_dep, trace_dep, transcode_dep, tasks_proto_dep, sodium_dep, csv_dep, security_dep], link_args: export_api)
maroon_reader = executable('maroon-reader', reader_sources, include_directories: root_inc, install: true, dependencies: reader_deps,
  link_args: export_api)
# Where scripts that were written for earlier builds look for it.
custom_target('maroonctl-link', output: 'maroonctl-link', build_by_default: true,
  command: ['sh', '-c', 'mkdir -p controlplane/ctl && ln -sf ../../maroonctl controlplane/ctl/maroonctl && touch maroonctl-link'])

foreach room : ['deploy', 'perf', 'tests']
  wanted = build_tests or room == 'deploy' or (room == 'perf' and get_option('instruments'))
  if fs.exists(room / 'meson.build') and wanted # images are made without the others
    subdir(room)
  endif
endforeach

if (build_tests or get_option('instruments')) and fs.exists('perf/maroon-perf.in')
  configure_file(input: 'perf/maroon-perf.in', output: 'maroon-perf', configuration: {'BUILD': meson.project_build_root(),
    'SOURCE': meson.project_source_root()})
endif
