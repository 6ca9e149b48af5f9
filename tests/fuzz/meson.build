# libFuzzer comes with clang only; the decoder is compiled again for it.
clang = find_program('clang', required: false)
wire_sources = files('../../proto/caller.c', '../../proto/wire.c',
  '../../proto/wire_blake2b.c', '../../proto/wire_epoch.c', '../../proto/wire_hash.c', '../../proto/wire_level.c', '../../proto/wire_members.c',
  '../../proto/wire_settings.c')
fuzz_includes = []
foreach folder : include_roots
  fuzz_includes += ['-I', meson.project_source_root() / folder, '-I', meson.project_build_root() / folder]
endforeach
if clang.found() and run_command('sh', '-c', 'ls /usr/lib/llvm-*/lib/clang/*/lib/linux/libclang_rt.fuzzer-x86_64.a', check: false).returncode() == 0
  fuzz_packet = custom_target('fuzz_packet', input: ['fuzz_packet.c', wire_sources], output: 'fuzz_packet',
    command: [clang, '-g', '-O1', '-D_GNU_SOURCE', '-march=x86-64-v2', '-fsanitize=fuzzer,address,undefined', '-fno-sanitize=alignment',
              '-fno-sanitize-recover=undefined', fuzz_includes,
              '@INPUT@', '-lsodium', '-o', '@OUTPUT@'], build_by_default: true)
  test('fuzz_packet', find_program('env'), depends: fuzz_packet, args: [fuzz_packet, '-runs=10000000', '-max_total_time=10', '-max_len=9000', '-print_final_stats=1'], suite: ['fuzz', 'long'],
    timeout: 180)

  fuzz_watches = custom_target('fuzz_watches', input: ['fuzz_watches.c', wire_sources, gateway_watch_core_sources], output: 'fuzz_watches',
    command: [clang, '-g', '-O0', '-D_GNU_SOURCE', '-march=x86-64-v2', '-fsanitize=fuzzer,address,undefined', '-fno-sanitize=alignment',
              '-fno-sanitize-recover=undefined', fuzz_includes,
              '@INPUT@', '-lsodium', '-o', '@OUTPUT@'], build_by_default: true)
  test('fuzz_watches', find_program('env'), depends: fuzz_watches, suite: ['fuzz', 'long'], timeout: 180,
    args: [fuzz_watches, '-max_total_time=3', '-max_len=256', '-len_control=0'])

  fuzz_channels = custom_target('fuzz_channels', output: 'fuzz_channels',
    input: [files('fuzz_channels.c', '../../proto/packet_cipher.c', '../../proto/peer_identity.c'), wire_sources, channel_world_sources,
            net_session_sources],
    depend_files: files('../sim/channels/world.h', '../../dataplane/net/session_private.h'),
    command: [clang, '-g', '-O1', '-D_GNU_SOURCE', '-march=x86-64-v2', '-fsanitize=fuzzer,address,undefined', '-fno-sanitize=alignment',
              '-fno-sanitize-recover=undefined', '-fno-sanitize-coverage=trace-cmp',
              fuzz_includes,
              '@INPUT@', '-lsodium', '-o', '@OUTPUT@'], build_by_default: true)
  test('fuzz_channels', find_program('env'), depends: fuzz_channels, suite: ['fuzz', 'long'], timeout: 180,
    args: [fuzz_channels, '-max_total_time=4', '-max_len=512', '-len_control=0'])

  fuzz_auth = custom_target('fuzz_auth', output: 'fuzz_auth', depends: schema_proto,
    input: [gateway_auth_check_sources, schema_proto[0],
            files('fuzz_auth.c', '../../lib/common/lines.c',
                  '../../lib/common/text.c', '../../gateway/ini/ini.c', '../../gateway/outside/secrets.c', '../../proto/caller.c',
                  '../../proto/wire_blake2b.c', '../../lib/schema/access.c', '../../lib/schema/places.c', '../../lib/transcode/json_tokens.c',
                  '../../lib/transcode/number.c', '../../lib/transcode/decimal.c')],
    command: [clang, '-g', '-O0', '-D_GNU_SOURCE', '-march=x86-64-v2', '-fsanitize=fuzzer,address,undefined', '-fno-sanitize-recover=undefined',
              fuzz_includes,
              '@INPUT@', '-lcjose', '-ljansson', '-lprotobuf-c', '-lsodium', '-o', '@OUTPUT@'], build_by_default: true)
  test('fuzz_auth', find_program('env'), depends: fuzz_auth, suite: ['fuzz', 'long'], timeout: 180,
    args: [fuzz_auth, '-max_total_time=3', '-max_len=1024', '-len_control=0', '-dict=' + meson.current_source_dir() / 'fuzz_auth.dict'])

  fuzz_http1 = custom_target('fuzz_http1', output: 'fuzz_http1',
    input: files('fuzz_http1.c', '../../gateway/server/fields.c', '../../gateway/server/head.c', '../../gateway/server/http1_parser.c'),
    command: [clang, '-g', '-O1', '-D_GNU_SOURCE', '-fsanitize=fuzzer,address,undefined', '-fno-sanitize-recover=undefined',
              fuzz_includes, '@INPUT@', '-o', '@OUTPUT@'], build_by_default: true)
  test('fuzz_http1', find_program('env'), depends: fuzz_http1, suite: ['fuzz', 'long'], timeout: 180,
    args: [fuzz_http1, '-max_total_time=3', '-max_len=600', '-len_control=0', '-dict=' + meson.current_source_dir() / 'fuzz_http1.dict'])

  fuzz_grpc = custom_target('fuzz_grpc', input: ['fuzz_grpc.c', '../../lib/common/text.c', grpc_parser_sources, grpc_own_files], output: 'fuzz_grpc',
    command: [clang, '-g', '-O1', '-D_GNU_SOURCE', '-fsanitize=fuzzer,address,undefined', '-fno-sanitize-recover=undefined',
              fuzz_includes, '@INPUT@', '-lsodium', '-lz', '-o', '@OUTPUT@'],
    build_by_default: true)
  test('fuzz_grpc', find_program('env'), depends: fuzz_grpc, suite: ['fuzz', 'long'], timeout: 180,
    args: [fuzz_grpc, '-max_total_time=3', '-max_len=5000', '-dict=' + meson.current_source_dir() / 'fuzz_grpc.dict'])

  fuzz_routes = custom_target('fuzz_routes', output: 'fuzz_routes', depends: schema_proto,
    input: [files('fuzz_routes.c', '../../gateway/rest/openapi.c', '../../lib/schema/access.c', '../../lib/schema/descriptors.c', '../../lib/schema/http_rule.c',
                  '../../lib/schema/places.c', '../../lib/common/text.c'),
            gateway_rest_table_sources, gateway_rest_fill_sources, transcode_sources, rest_embedded, schema_proto[0]],
    command: [clang, '-g', '-O0', '-D_GNU_SOURCE', '-fsanitize=fuzzer,address,undefined', '-fno-sanitize-recover=undefined',
              fuzz_includes,
              '@INPUT@', '-ljansson', '-lprotobuf-c', '-lsodium', '-lm', '-o', '@OUTPUT@'], build_by_default: true)
  test('fuzz_routes', find_program('env'), depends: fuzz_routes, suite: ['fuzz', 'long'], timeout: 180,
    args: [fuzz_routes, '-max_total_time=4', '-max_len=1024', '-len_control=0', '-dict=' + meson.current_source_dir() / 'fuzz_routes.dict'])

  fuzz_transcode = custom_target('fuzz_transcode', output: 'fuzz_transcode',
    input: ['fuzz_transcode.c', '../../lib/common/text.c', transcode_sources, shapes_embedded, schema_lib, schema_proto_lib],
    command: [clang, '-g', '-O0', '-D_GNU_SOURCE', '-march=x86-64-v2', '-fsanitize=fuzzer,address,undefined', '-fno-sanitize-recover=undefined',
              fuzz_includes,
              '@INPUT@', '-ljansson', '-lprotobuf-c', '-lsodium', '-lm', '-o', '@OUTPUT@'], build_by_default: true)
  test('fuzz_transcode', find_program('env'), depends: fuzz_transcode, suite: ['fuzz', 'long'], timeout: 180,
    args: [fuzz_transcode, '-max_total_time=4', '-max_len=512', '-len_control=0'])

  # Only the readers are instrumented; the codecs behind them have their own tests.
  fuzz_import = custom_target('fuzz_import', output: 'fuzz_import',
    input: ['fuzz_import.c', ctl_import_file_sources, import_embedded, '../../lib/common/text.c', '../../lib/transcode/known.c',
            '../../lib/transcode/number.c', '../../lib/transcode/json_read.c', transcode_lib, runtime_lib, schema_lib, schema_proto_lib],
    command: [clang, '-g', '-O0', '-D_GNU_SOURCE', '-fsanitize=fuzzer,address,undefined', '-fno-sanitize-recover=undefined',
              fuzz_includes,
              '@INPUT@', '-lcsv', '-ljansson', '-lprotobuf-c', '-lsodium', '-lm', '-o', '@OUTPUT@'], build_by_default: true)
  test('fuzz_import', find_program('env'), depends: fuzz_import, suite: ['fuzz', 'long'], timeout: 180,
    args: [fuzz_import, '-max_total_time=3', '-max_len=512', '-len_control=0', '-dict=' + meson.current_source_dir() / 'fuzz_import.dict'])
endif

# A whole node, in one process: no privileges, no DPDK ports.
fuzz_node_packets = executable('node_packets', 'node_packets.c', 'mutate.c', '../../perf/cluster.c', '../../perf/client.c',
  '../../perf/clock.c', '../../perf/fabric_memory.c', include_directories: root_inc, dependencies: perf_deps,
  link_args: perf_link_args)
test('node_packets', fuzz_node_packets, suite: ['fuzz', 'asan', 'long'], timeout: 240,
  args: get_option('b_sanitize') == 'none' ? ['10000000'] : ['500000'])

fuzz_modules = executable('modules', 'modules.c', 'mutate.c', include_directories: root_inc, dependencies: wasm_dep)
test('modules', fuzz_modules, args: [tricks_wasm, '3000', '20'], suite: ['fuzz', 'asan', 'long'], timeout: 240)
test('modules_that_wait', fuzz_modules, args: [waits_wasm, '3000', '20'], suite: ['fuzz', 'asan', 'long'], timeout: 240)
