# maroon-perf: measurements. The probe measures, bench.py repeats, compares and draws (see README.md here).
perf_jansson_dep = dependency('jansson', include_type: 'system')
perf_link_args = export_api + ['-Wl,--wrap=clock_gettime'] # virtual time for counting instructions: clock.h
tpcc_sources = files('tpcc/generator.c', 'tpcc/record.c')
ledger_sources = files('ledger/generator.c', 'ledger/messages.c')
perf_sources = ['probe_inproc.c', 'probe_floor.c', 'probe_http.c', 'probe_json.c', 'probe_redis.c', 'probe_state.c', 'probe_growth.c', 'cluster.c', 'client.c', 'deploy.c', 'workflows.c', 'load.c', tpcc_sources, ledger_sources, 'recovery.c', 'hops.c', 'stalls.c', 'clock.c', 'stream.c', 'http2_client.c']
perf_deps = [config_dep, stages_dep, gateway_core_dep, runtime_dep, tasks_proto_dep, sodium_dep, perf_jansson_dep, microhttpd_dep, gnutls_dep, nghttp2_dep, uring_dep, dependency('threads')]

# The cluster on one thread without DPDK: fabric.h.
maroon_perf_probe = executable('maroon-perf-probe', 'probe.c', perf_sources, 'fabric_memory.c', 'probe_dump.c', c_args: '-DPERF_DUMP',
  include_directories: root_inc, dependencies: perf_deps + [controlplane_dep, transcode_dep], link_args: perf_link_args)
perf_cluster_objects = maroon_perf_probe.extract_objects('cluster.c', 'client.c', 'clock.c', 'fabric_memory.c') # for tests
# The same over rings, and what speaks to other processes.
maroon_perf_net = executable('maroon-perf-net', 'probe.c', 'fabric_ring.c', 'probe_net.c', 'probe_client.c', 'probe_echo.c',
  objects: maroon_perf_probe.extract_objects(perf_sources),
  c_args: '-DPERF_NET', include_directories: root_inc, dependencies: perf_deps + [net_dep, net_config_dep, transcode_dep], link_args: perf_link_args)
perf_tpcc = executable('perf-tpcc', 'tpcc/driver.c', tpcc_sources, 'tpcc/transport_client.c', 'tpcc/transport_http.c',
  libpq_dep.found() ? 'tpcc/transport_postgres.c' : [], 'stream.c', c_args: libpq_dep.found() ? '-DPERF_LIBPQ' : [],
  include_directories: root_inc, link_with: maroon_lib, dependencies: [common_dep, gnutls_dep, libpq_dep])
perf_ledger = executable('perf-ledger', 'ledger/driver.c', 'ledger/transport_client.c', ledger_sources,
  include_directories: root_inc, link_with: maroon_lib, dependencies: common_dep)
executable('bench-journal', 'bench_journal.c', include_directories: root_inc, dependencies: journal_dep)
alias_target('bench-programs', maroon_node, maroon_gateway, maroonctl_exe, maroon_bench, protoc_gen_maroon, maroon_perf_probe, maroon_perf_net, perf_tpcc,
  perf_ledger)

if not build_tests
  subdir_done()
endif

# What figures go through.
test('perf_measure', executable('test_perf_measure', 'test_measure.c', include_directories: root_inc,
  objects: maroon_perf_probe.extract_objects('load.c', tpcc_sources, ledger_sources, 'recovery.c', 'clock.c'),
  implicit_include_directories: false, link_args: '-Wl,--wrap=clock_gettime',
  dependencies: [common_dep, perf_jansson_dep, dependency('cmocka'), cc.find_library('m')]), suite: 'unit')

# The instruction budget: counts of another build type mean nothing.
if get_option('buildtype') == 'release' and get_option('b_sanitize') == 'none' and not get_option('perf_marks')
  test('bench_check', find_program('python3'), args: [files('check.py'), maroon_perf_probe], suite: ['perf', 'long'], timeout: 300,
    env: {'PYTHONDONTWRITEBYTECODE': '1'}, depends: [maroonctl_exe, protoc_gen_maroon])
  test('bench_check_rust', find_program('python3'), args: [files('check_rust.py'), maroon_perf_probe], suite: ['perf', 'long'], timeout: 300,
    env: {'PYTHONDONTWRITEBYTECODE': '1'}, depends: [maroonctl_exe, protoc_gen_maroon])
  test('perf_harness', find_program('python3'), args: [files('test_harness.py'), maroon_perf_probe], suite: ['perf', 'long'], timeout: 120,
    env: {'PYTHONDONTWRITEBYTECODE': '1', 'BUILD': meson.project_build_root()})
  test('perf_training', find_program('python3'), args: files('test_training.py'), suite: ['perf', 'long'], timeout: 300,
    env: {'PYTHONDONTWRITEBYTECODE': '1', 'BUILD': meson.project_build_root()}, depends: [maroon_perf_probe, maroonctl_exe, protoc_gen_maroon])
  test('perf_watches', find_program('python3'), args: files('test_watches.py'), suite: ['perf', 'long'], timeout: 300,
    env: {'PYTHONDONTWRITEBYTECODE': '1', 'BUILD': meson.project_build_root()},
    depends: [maroon_perf_probe, maroon_node, maroon_gateway, maroonctl_exe, protoc_gen_maroon])
  if libpq_dep.found()
    test('perf_tpcc', find_program('python3'), args: files('test_tpcc.py'), suite: ['perf', 'long'], timeout: 600,
      env: {'PYTHONDONTWRITEBYTECODE': '1', 'BUILD': meson.project_build_root()},
      depends: [perf_tpcc, maroon_node, maroon_gateway, maroonctl_exe, protoc_gen_maroon])
  endif
  test('perf_ledger', find_program('python3'), args: files('test_ledger.py'), suite: ['perf', 'long'], timeout: 600,
    env: {'PYTHONDONTWRITEBYTECODE': '1', 'BUILD': meson.project_build_root()},
    depends: [perf_ledger, maroon_node, maroon_gateway, maroonctl_exe, protoc_gen_maroon])
  test('perf_user_path', find_program('python3'), args: files('test_user_path.py'), suite: ['perf', 'long'], timeout: 300,
    env: {'PYTHONDONTWRITEBYTECODE': '1', 'BUILD': meson.project_build_root()},
    depends: [maroon_perf_probe, maroon_node, maroon_gateway, maroonctl_exe, protoc_gen_maroon])
endif
