wire_sources = files('../../proto/caller.c', '../../proto/wire.c',
  '../../proto/wire_blake2b.c', '../../proto/wire_epoch.c', '../../proto/wire_hash.c', '../../proto/wire_level.c', '../../proto/wire_members.c',
  '../../proto/wire_settings.c')
fuzz_common = files('../../lib/common/buffer.c', '../../lib/common/secrets.c', '../../lib/common/text.c')

# clang compiles fuzz_NAME.c and `sources` with instrumentation; their file names must differ. `linked` has libraries and generated data.
fuzzers = {
  'packet': {'seconds': 10, 'options': ['-max_len=9000'], 'flags': ['-O1', '-fno-sanitize=alignment'], 'sources': wire_sources},
  'watches': {'seconds': 3, 'options': ['-max_len=256', '-len_control=0'], 'flags': ['-fno-sanitize=alignment'],
    'sources': [wire_sources, gateway_watch_core_sources]},
  'channels': {'seconds': 4, 'options': ['-max_len=512', '-len_control=0'],
    'flags': ['-O1', '-fno-sanitize=alignment', '-fno-sanitize-coverage=trace-cmp'],
    'sources': [wire_sources, channel_world_sources, net_session_sources, files('../../proto/packet_cipher.c', '../../proto/peer_identity.c')]},
  'auth': {'seconds': 3, 'options': ['-max_len=1024', '-len_control=0'], 'linked': [schema_proto_lib],
    'sources': [gateway_auth_check_sources, fuzz_common,
      files('../../lib/common/config_lines.c', '../../gateway/ini/ini.c', '../../proto/caller.c',
            '../../proto/wire_blake2b.c', '../../lib/schema/access.c', '../../lib/schema/places.c', '../../lib/transcode/json_tokens.c',
            '../../lib/transcode/json_write.c', '../../lib/transcode/base64.c', '../../lib/transcode/number.c', '../../lib/transcode/decimal.c')]},
  'http1': {'seconds': 3, 'options': ['-max_len=600', '-len_control=0'], 'flags': ['-O1'],
    'sources': files('../../gateway/server/fields.c', '../../gateway/server/head.c', '../../gateway/server/http1_parser.c')},
  'grpc': {'seconds': 3, 'options': ['-max_len=5000'], 'flags': ['-O1'], 'linked': [grpc_own_files],
    'sources': [grpc_parser_sources, fuzz_common]},
  'routes': {'seconds': 4, 'options': ['-max_len=1024', '-len_control=0'], 'linked': [rest_embedded, schema_lib, schema_proto_lib],
    'sources': [gateway_rest_table_sources, gateway_rest_fill_sources, transcode_sources, fuzz_common,
      files('../../gateway/rest/openapi.c', '../../lib/schema/access.c', '../../lib/schema/descriptors.c', '../../lib/schema/http_rule.c',
            '../../lib/schema/places.c', '../../lib/schema/well_known.c')]},
  'transcode': {'seconds': 4, 'options': ['-max_len=512', '-len_control=0'], 'linked': [shapes_embedded, schema_lib, schema_proto_lib],
    'sources': [transcode_sources, fuzz_common]},
  'import': {'seconds': 3, 'options': ['-max_len=512', '-len_control=0'],
    'linked': [import_embedded, transcode_lib, runtime_lib, schema_lib, schema_proto_lib],
    'sources': [ctl_import_file_sources, fuzz_common,
      files('../../lib/common/timestamp.c', '../../lib/transcode/known.c', '../../lib/transcode/number.c', '../../lib/transcode/json_read.c')]},
}

clang = find_program('clang-22', required: false) # Debian's default clang does not know C23
has_libfuzzer = run_command('sh', '-c', 'ls /usr/lib/llvm-22/lib/clang/*/lib/linux/libclang_rt.fuzzer-x86_64.a', check: false).returncode() == 0
if clang.found() and has_libfuzzer and get_option('b_sanitize') == 'none'
  fuzz_sanitizers = '-fsanitize=fuzzer,address,undefined'
  fuzz_flags = ['-g', '-std=gnu23', '-D_GNU_SOURCE', '-march=x86-64-v2', fuzz_sanitizers, '-fno-sanitize-recover=undefined']
  foreach folder : include_roots # relative paths, so that clones share ccache's results
    fuzz_flags += ['-I@SOURCE_ROOT@' / folder, '-I' + folder]
  endforeach
  fuzz_compiler = generator(find_program('ccache', 'env'), output: '@BASENAME@.o', depfile: '@BASENAME@.d', depends: schema_proto_lib,
    arguments: [clang.full_path(), fuzz_flags, '@EXTRA_ARGS@', '-MD', '-MF', '@DEPFILE@', '-c', '@INPUT@', '-o', '@OUTPUT@'])
  foreach name, fuzzer : fuzzers
    custom_target(output: 'fuzz_' + name,
      input: [fuzz_compiler.process(f'fuzz_@name@.c', fuzzer['sources'], extra_args: fuzzer.get('flags', [])), fuzzer.get('linked', [])],
      command: [clang, fuzz_sanitizers, '@INPUT@', '-lcjose', '-lcsv', '-ljansson', '-lprotobuf-c', '-lsodium', '-lsqlite3', '-lz', '-lm', '-o', '@OUTPUT@'])
    # run.sh builds the fuzzer, because meson would add a test's dependencies to every build.
    test('fuzz_' + name, find_program('sh'), suite: ['fuzz', 'long'], timeout: 400,
      args: [files('run.sh'), meson.project_build_root(), name, '-max_total_time=@0@'.format(fuzzer['seconds']), fuzzer['options']])
  endforeach
endif

# A whole node, in one process: no privileges, no DPDK ports.
fuzz_node_packets = executable('node_packets', 'node_packets.c', 'mutate.c', objects: perf_cluster_objects,
  include_directories: root_inc, dependencies: perf_deps, link_args: perf_link_args)
test('node_packets', fuzz_node_packets, suite: ['fuzz', 'asan', 'long'], timeout: 240,
  args: get_option('b_sanitize') == 'none' ? ['10000000'] : ['500000'])

fuzz_modules = executable('modules', 'modules.c', 'mutate.c', include_directories: root_inc, dependencies: wasm_dep)
test('modules', fuzz_modules, args: [tricks_wasm, '3000', '20'], suite: ['fuzz', 'asan', 'long'], timeout: 240)
test('modules_that_wait', fuzz_modules, args: [waits_wasm, '3000', '20'], suite: ['fuzz', 'asan', 'long'], timeout: 240)
