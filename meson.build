project('maroon', 'c',
  version: '0.5.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0.0',
  default_options: ['warning_level=2', 'buildtype=release', 'b_ndebug=false', 'debug=true'])

cc = meson.get_compiler('c')
# The cross compiler of `make test-arm64` may be one release behind.
if cc.get_id() != 'gcc' or cc.version().version_compare(meson.is_cross_build() ? '<15' : '<16')
  error('maroon needs GCC 16 or later, but the compiler is @0@ @1@.'.format(cc.get_id(), cc.version()),
    'A build directory keeps its first compiler, so run `make clean` after an upgrade. See docs/how-to/install.md.')
endif
fs = import('fs')
# The standard is a flag, because the option c_std of Debian 12's meson does not know C23.
# Structs are hashed, compared and stored as bytes, so an initializer must also clear padding and the whole of a union.
add_project_arguments('-std=gnu23', '-fzero-init-padding-bits=all', language: 'c')
add_project_arguments(cc.get_supported_arguments(
  '-D_GNU_SOURCE', '-Wshadow', '-Wconversion', '-Wswitch-enum', '-Wstrict-prototypes', '-Wmissing-prototypes',
  '-Wpointer-arith', '-Wvla', '-fno-common', '-fno-omit-frame-pointer'), language: 'c')
# gcc clears and copies structs of some cache lines by `rep stos` and `rep movs`, whose start costs more than the work.
add_project_arguments(cc.get_supported_arguments('-mmemset-strategy=unrolled_loop:256:noalign,libcall:-1:noalign',
  '-mmemcpy-strategy=unrolled_loop:128:noalign,libcall:-1:noalign'), language: 'c')
if host_machine.cpu_family() == 'x86_64'
  add_project_arguments('-march=x86-64-v2', language: 'c') # DPDK asks for SSE4.2 as well
elif host_machine.cpu_family() == 'aarch64'
  add_project_arguments('-march=armv8-a+crc', language: 'c') # and for the CRC instructions
endif

if get_option('perf_marks')
  add_project_arguments('-DMAROON_PERF_MARKS', language: 'c')
endif

# What training did not reach (perf/train.py) is made as without it, not for size.
if get_option('b_pgo') == 'use'
  add_project_arguments(cc.get_supported_arguments('-fprofile-partial-training', '-mstringop-strategy=libcall', '-Wno-missing-profile', '-Wno-coverage-mismatch'), language: 'c')
endif

include_roots = ['lib', 'engine', 'cmd', '.', 'include']
root_inc = include_directories(include_roots)

# Running maroon takes no test library: without it tests and perf are left out.
build_tests = get_option('tests')
if build_tests and not dependency('cmocka', required: false).found()
  message('cmocka is not installed: the tests and the instruments of perf are left out')
  build_tests = false
endif

# The top-level folders with C code. Each may include headers only from itself and from the rows above its own.
layers = [
  ['include'],
  ['proto'],
  ['lib'],
  ['engine'],
  ['dataplane'],
  ['hugepages'],
  ['controlplane', 'gateway'],
  ['sdk'],
  ['cmd'],
  ['examples'],
  ['perf'],
  ['tests'],
]

# Components in build order, each with the folders whose headers it may include. tests/style/check.py enforces both lists.
components = [
  ['proto', []],
  ['lib/common', ['proto']],
  ['lib/config', ['proto', 'lib/common']],
  ['lib/security', ['proto', 'lib/common', 'lib/config']],
  ['lib/common/http', ['proto', 'lib/common']],
  ['lib/schema', ['proto']],
  ['lib/transcode', ['proto', 'lib/common', 'lib/schema']],
  ['sdk/generator', ['proto', 'lib/common', 'lib/schema', 'lib/transcode']],
  ['engine/wasm', ['proto', 'lib/common', 'lib/schema']],
  ['engine/applications', ['lib/common', 'lib/schema', 'engine/wasm']],
  ['engine/runtime', ['proto', 'lib/common', 'lib/schema', 'engine/wasm']],
  ['engine/capture', ['proto', 'lib/common', 'lib/schema', 'lib/transcode', 'engine/runtime']],
  ['engine/sql', ['proto', 'lib/common', 'lib/schema', 'lib/transcode', 'engine/runtime']],
  ['dataplane/replica', ['proto', 'lib/common']],
  ['dataplane/net', ['proto', 'lib/common', 'lib/config', 'lib/security']],
  ['dataplane/port', ['proto', 'lib/common', 'lib/security', 'dataplane/net']],
  ['dataplane/journal', ['proto', 'lib/common']],
  ['dataplane/stages', ['proto', 'lib/common', 'lib/config', 'lib/security', 'engine/runtime', 'engine/wasm', 'dataplane']],
  ['hugepages', ['lib/common', 'lib/config', 'dataplane/net', 'dataplane/stages']],
  ['hugepages/preflight', ['lib/common', 'lib/config', 'lib/security', 'engine/applications', 'dataplane/net', 'dataplane/stages', 'hugepages']],
  ['gateway', ['proto', 'lib', 'engine/applications', 'engine/runtime', 'dataplane/net', 'dataplane/port', 'hugepages']],
  ['controlplane', ['proto', 'lib', 'engine/wasm', 'engine/applications', 'engine/runtime', 'dataplane/journal', 'dataplane/stages', 'hugepages']],
  ['cmd/ctl', ['proto', 'lib', 'engine', 'dataplane/journal', 'hugepages', 'gateway', 'controlplane']],
  ['cmd/reader', ['proto', 'lib', 'engine', 'dataplane/stages', 'hugepages', 'controlplane']],
  ['cmd/sink', ['lib/common', 'lib/common/http', 'lib/security', 'lib/transcode']],
  ['cmd/node', ['lib/common', 'lib/config', 'lib/security', 'engine/applications', 'engine/runtime', 'dataplane/net', 'dataplane/stages',
    'hugepages', 'controlplane']],
]
foreach component : components
  subdir(component[0])
  if component[0] == 'sdk/generator' # the runtime needs it for its system tables
    protoc_gen_maroon = executable('protoc-gen-maroon', plugin_sources, dependencies: [schema_dep, transcode_dep], install: true,
      implicit_include_directories: false)
    if meson.is_cross_build() # protoc needs a plugin that runs on this machine: put a native build directory on PATH
      subdir('sdk/generator/native')
    endif
  endif
endforeach

# What an application in a shared object calls.
export_api = ['-Wl,--dynamic-list=' + meson.current_source_dir() / 'engine/applications/api.list', '-Wl,--undefined=mrn_row_get', '-Wl,--undefined=mrn_scan_begin']
program = {'include_directories': root_inc, 'implicit_include_directories': false, 'install': true}
maroon_node = executable('maroon-node', node_sources, kwargs: program, dependencies: node_deps, link_args: export_api)
maroon_gateway = executable('maroon-gateway', gateway_server_sources, kwargs: program,
  dependencies: [allocator_dep, common_dep, config_dep, version_dep, net_config_dep, preflight_dep, gateway_dep, transcode_dep, tasks_proto_dep, http_client_dep, runtime_dep,
                 wslay_dep, md_dep, sodium_dep, nghttp2_dep, gnutls_dep, zlib_dep, cjose_dep], link_args: export_api)
maroonctl_exe = executable('maroonctl', ctl_sources, gateway_outside_rest_sources, kwargs: program,
  dependencies: [common_dep, controlplane_dep, config_dep, version_dep, journal_dep, restore_dep, sql_dep, capture_dep, transcode_dep, tasks_proto_dep, sodium_dep, csv_dep, security_dep], link_args: export_api)
maroon_bench = executable('maroon-bench', bench_sources, kwargs: program, install_dir: 'libexec/maroon',
  dependencies: [common_dep, config_dep, gateway_client_dep, transcode_dep])
executable('wasm-precompile', 'engine/wasm/precompile.c', dependencies: [wasm_dep, runtime_dep])
maroon_reader = executable('maroon-reader', reader_sources, kwargs: program, dependencies: reader_deps,
  link_args: export_api)

foreach folder : ['deploy', 'perf', 'tests']
  wanted = build_tests or folder == 'deploy' or (folder == 'perf' and get_option('instruments'))
  if fs.exists(folder / 'meson.build') and wanted # images are made without the others
    subdir(folder)
  endif
endforeach

if (build_tests or get_option('instruments')) and fs.exists('perf/maroon-perf.in')
  configure_file(input: 'perf/maroon-perf.in', output: 'maroon-perf', configuration: {'BUILD': meson.project_build_root(),
    'SOURCE': meson.project_source_root()})
endif
