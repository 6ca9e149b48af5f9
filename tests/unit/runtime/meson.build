runtime_test_lib = static_library('runtime_test', 'support.c', dependencies: [runtime_dep, cmocka_dep])
runtime_test_dep = declare_dependency(link_with: runtime_test_lib, dependencies: [runtime_dep, cmocka_dep])
foreach name : ['bank', 'btree', 'deferral', 'execute', 'flat', 'growth', 'level', 'pauses', 'results', 'snapshot', 'table', 'zero_pages']
  test('runtime_' + name, executable('test_runtime_' + name, 'test_' + name + '.c', dependencies: runtime_test_dep,
    link_args: name == 'growth' ? '-Wl,--wrap=mremap' : []), suite: name == 'growth' ? slow_unit + ['long'] : 'unit', timeout: 120)
endforeach
test('runtime_key_scrub', executable('test_runtime_key_scrub', 'test_key_scrub.c', dependencies: [runtime_dep, cmocka_dep],
  link_args: '-Wl,--wrap=clock_gettime'), suite: 'unit', timeout: 120)
deployed_test_lib = static_library('deployed_test', 'orders.c', 'versions.c', dependencies: runtime_test_dep)
foreach name : ['accepted', 'key_store', 'deployed', 'deployed_random', 'histories', 'schema_size']
  test('runtime_' + name, executable('test_runtime_' + name, 'test_' + name + '.c', dependencies: runtime_test_dep, link_with: deployed_test_lib),
    suite: name == 'deployed_random' ? slow_unit : 'unit', timeout: 120)
endforeach
test('runtime_plan_histories', executable('test_runtime_plan_histories', 'test_plan_histories.c', 'drafts.c', dependencies: runtime_test_dep,
  link_with: deployed_test_lib), suite: slow_unit, timeout: 600)
# Durable calls.
script = custom_target('script_maroon', input: 'script.proto', output: ['script.h', 'script_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
script_set = custom_target('script_set', input: 'script.proto', output: 'script.set', depend_files: '../../../include/maroon/options.proto',
  command: [protoc, '--include_imports', '--descriptor_set_out=@OUTPUT@', '-I' + meson.project_source_root() / 'include', '-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
steps_test_lib = static_library('steps_test', 'steps.c', 'steps_cluster.c', 'steps_machine.c', script[0], dependencies: runtime_test_dep)
foreach name : ['lateness', 'room', 'tasks', 'tasks_ids', 'tasks_operated', 'tasks_random']
  test('runtime_' + name, executable('test_runtime_' + name, 'test_' + name + '.c', dependencies: [runtime_test_dep, tasks_proto_dep],
    link_with: [steps_test_lib, deployed_test_lib]), args: script_set, suite: name == 'tasks_random' ? slow_unit : 'unit', timeout: 120)
endforeach
# Deployments while calls wait, at levels 7 and 8.
shelf_set = custom_target('shelf_set', input: 'shelf.proto', output: 'shelf.set', depend_files: '../../../include/maroon/options.proto',
  command: [protoc, '--include_imports', '--descriptor_set_out=@OUTPUT@', '-I' + meson.project_source_root() / 'include', '-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
test('runtime_safe_deployments', executable('test_runtime_safe_deployments', 'test_safe_deployments.c', 'shelf.c',
  dependencies: runtime_test_dep, link_with: deployed_test_lib), args: shelf_set, suite: 'unit', timeout: 120)
test('runtime_many_versions', executable('test_runtime_many_versions', 'test_many_versions.c', 'shelf.c',
  dependencies: runtime_test_dep, link_with: deployed_test_lib), args: shelf_set, suite: 'unit', timeout: 120)
# Values without a bound. Each version is [name, the version of documents.proto that it changes, the change].
documents_sets = []
foreach version : [['bounded', 'bounded', ''], ['old', 'old', ''], ['new', 'new', ''],
    ['indexed', 'new', 's/text = 2;/text = 2 [(maroon.max_bytes) = 300];/; s/data = 3;/data = 3 [(maroon.max_bytes) = 40];/; ' +
      's/fields: ..id..}/& index {name: "by_text" fields: ["text"] unique: true} index {name: "by_data" fields: ["data"]}/'],
    ['list_bound', 'new', 's/items = 4/& [(maroon.max_count) = 4]/'],
    ['oneof_added', 'new', '/double score/d; s/uint32 cash = 7;/& double score = 9;/'],
    ['number_used', 'new', 's/bytes note/uint32 note/'], ['zigzag', 'new', 's/int64 count/sint64 count/'],
    ['without_data', 'new', '/bytes data/d']]
  documents_proto = custom_target('documents_proto_' + version[0], input: 'documents.proto', output: 'documents_' + version[0] + '.proto',
    capture: true, command: ['sed', '-e', '/ in:/{/ in:.* ' + version[1] + '/!d}', '-e', version[2] + ';', '@INPUT@'])
  documents_sets += custom_target('documents_set_' + version[0], input: documents_proto, output: 'documents_' + version[0] + '.set',
    depend_files: '../../../include/maroon/options.proto',
    command: [protoc, '--descriptor_set_out=@OUTPUT@', '-I' + meson.project_source_root() / 'include', '-I@OUTDIR@', '@INPUT@'])
endforeach
test('runtime_blobs', executable('test_runtime_blobs', 'test_blobs.c', 'documents.c', dependencies: runtime_test_dep, link_with: deployed_test_lib),
  args: documents_sets, suite: 'unit', timeout: 300)
# By hand, for the figures in docs/how-to/size.md: build/tests/unit/runtime/test_runtime_density build/tests/unit/runtime/density.set 1000000
density_set = custom_target('density_set', input: 'density.proto', output: 'density.set', depend_files: '../../../include/maroon/options.proto',
  command: [protoc, '--descriptor_set_out=@OUTPUT@', '-I' + meson.project_source_root() / 'include', '-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
test('runtime_density', executable('test_runtime_density', 'test_density.c', dependencies: runtime_test_dep, link_with: deployed_test_lib),
  args: [density_set, '50000'], suite: 'unit', timeout: 300)
test('runtime_prune_jobs', executable('test_runtime_prune_jobs', 'test_prune_jobs.c', 'documents.c', 'shelf.c',
  dependencies: runtime_test_dep, link_with: deployed_test_lib), args: [shelf_set, documents_sets], suite: 'unit', timeout: 300)
test('runtime_random', executable('test_runtime_random', 'test_random.c', 'documents.c', dependencies: runtime_test_dep, link_with: deployed_test_lib),
  args: documents_sets, suite: 'unit', timeout: 120)
test('runtime_import', executable('test_runtime_import', 'test_import.c', 'documents.c', dependencies: runtime_test_dep, link_with: deployed_test_lib),
  args: documents_sets, suite: 'unit', timeout: 120)
# Long keys, the index kinds of ABI 2, and expiry. Each version of keys.proto is a sed script.
keys_versions = []
foreach name, script : {
  'full': '',
  'narrow': 's/max_bytes) = [0-9]*/max_bytes) = 12/; s/optional sint64 rank/optional sint32 rank/; s/optional uint32 level/uint32 level/',
  'plain': '/expires:/d; /index {.*}$/d; s/label = 11/& [(maroon.max_bytes) = 64]/',
  'other': 's/expires: "until"/expires: "since"/'}
  keys_proto = custom_target('keys_' + name + '_proto', input: 'keys.proto', output: 'keys_' + name + '.proto', capture: true,
    command: ['sed', '-e', script, '@INPUT@'])
  keys_code = custom_target('keys_' + name + '_maroon', input: keys_proto, output: ['keys_' + name + '.h', 'keys_' + name + '_main.c'],
    depends: protoc_gen_maroon, depend_files: '../../../include/maroon/options.proto', command: legacy_2_out + ['-I@OUTDIR@', '@INPUT@'])
  keys_versions += static_library('keys_' + name, keys_code, name == 'full' ? 'keys_methods.c' : [],
    c_args: '-Dmrn_module=keys_' + name + '_module', include_directories: root_inc)
endforeach
keys_test_lib = static_library('keys_test', 'keys.c', dependencies: runtime_test_dep)
foreach name : ['expiry', 'index_order', 'scan_visits']
  test('runtime_' + name, executable('test_runtime_' + name, 'test_' + name + '.c', dependencies: runtime_test_dep,
    link_with: [keys_test_lib, deployed_test_lib] + keys_versions), suite: 'unit', timeout: 120)
endforeach
# Outside calls and undo steps, by an application in WebAssembly.
trips = custom_target('trips_maroon', input: 'trips.proto', output: ['trips.h', 'trips_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
trips_wasm = custom_target('trips_wasm', input: ['trips.c', trips[1]], output: 'trips.wasm',
  env: {'CFLAGS': '-O2 -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
trips_next_proto = custom_target('trips_next_proto', input: 'trips.proto', output: 'trips_next.proto', capture: true,
  command: ['sed', '/rpc Settle/s/maroon.internal/maroon.durable/', '@INPUT@'])
trips_next = custom_target('trips_next_maroon', input: trips_next_proto, output: ['trips_next.h', 'trips_next_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@OUTDIR@', '@INPUT@'])
trips_backwards = custom_target('trips_backwards', input: ['trips.c', trips_next[1]], output: 'trips_backwards.wasm',
  env: {'CFLAGS': '-O2 -DBACKWARDS=1 -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
agency_test_lib = static_library('agency_test', 'agency.c', trips[0], dependencies: runtime_test_dep)
test_runtime_outside = executable('test_runtime_outside', 'test_outside.c', trips[0], dependencies: runtime_test_dep,
  link_with: [agency_test_lib, deployed_test_lib])
test('runtime_outside', test_runtime_outside, args: [trips_wasm, trips_backwards], suite: 'unit', timeout: 120)
test('runtime_holds', executable('test_runtime_holds', 'test_holds.c', trips[0], dependencies: runtime_test_dep,
  link_with: [agency_test_lib, deployed_test_lib]), args: trips_wasm, suite: 'unit', timeout: 120)
test('runtime_secret', executable('test_runtime_secret', 'test_secret.c', dependencies: runtime_test_dep, link_with: deployed_test_lib),
  suite: 'unit')
test('runtime_rewind', executable('test_runtime_rewind', 'test_rewind.c', trips[0], dependencies: runtime_test_dep,
  link_with: [agency_test_lib, deployed_test_lib]), args: trips_wasm, suite: 'unit', timeout: 120)
test('runtime_claim_room', executable('test_runtime_claim_room', 'test_claim_room.c', trips[0], dependencies: runtime_test_dep,
  link_with: [agency_test_lib, deployed_test_lib]), args: trips_wasm, suite: 'unit', timeout: 120)
test('runtime_system_tables', executable('test_runtime_system_tables', 'test_system_tables.c', dependencies: runtime_test_dep,
  link_with: deployed_test_lib), suite: 'unit', timeout: 120)
test('runtime_outside_random', executable('test_runtime_outside_random', 'test_outside_random.c', trips[0], dependencies: runtime_test_dep,
  link_with: [agency_test_lib, deployed_test_lib]), args: trips_wasm, suite: slow_unit, timeout: 120)
# Child calls, and long external calls.
family = custom_target('family_maroon', input: 'family.proto', output: ['family.h', 'family_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
family_modules = []
foreach version : ['1', '2']
  family_modules += custom_target('family_' + version, input: ['family.c', family[1]], output: 'family_' + version + '.wasm',
    env: {'CFLAGS': '-O2 -DVERSION=' + version + ' -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
endforeach
family_test_lib = static_library('family_test', 'family_cluster.c', family[0], dependencies: runtime_test_dep)
foreach name : ['children', 'long_calls']
  test('runtime_' + name, executable('test_runtime_' + name, 'test_' + name + '.c', family[0], dependencies: runtime_test_dep,
    link_with: [family_test_lib, deployed_test_lib]), args: family_modules, suite: 'unit', timeout: 240)
endforeach
# Made by other tools: what is static lies below the stack.
trips_layout = custom_target('trips_layout', input: ['trips.c', trips[1]], output: 'trips_layout.wasm', depend_files: 'layout.sh',
  command: ['sh', files('layout.sh'), meson.project_source_root() / 'include', meson.current_build_dir(), '@OUTPUT@', '@INPUT@'])
test('runtime_outside_layout', test_runtime_outside, args: [trips_layout, trips_backwards], suite: 'unit', timeout: 120)
rows_bench = custom_target('rows_bench_maroon', input: 'rows_bench.proto', output: ['rows_bench.h', 'rows_bench_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
restart_test_lib = static_library('restart_test', 'restart.c', dependencies: runtime_dep)
# By hand: build/tests/unit/runtime/bench_tasks build/tests/unit/runtime/script.set
bench_tasks = executable('bench_tasks', 'bench_tasks.c', 'rows_bench.c', rows_bench, dependencies: runtime_test_dep,
  link_with: [steps_test_lib, deployed_test_lib, restart_test_lib])
test('runtime_bench_locator', executable('bench_locator', 'bench_locator.c', dependencies: runtime_dep), args: ['864', '1024', '1'], suite: 'unit', timeout: 120)
test('runtime_bench_keys', executable('bench_keys', 'bench_keys.c', dependencies: runtime_test_dep, link_with: [steps_test_lib, deployed_test_lib]),
  args: [script_set, '2000', '2000'], suite: 'unit')
bench_waits = executable('bench_waits', 'bench_waits.c', trips[0], dependencies: runtime_test_dep, link_with: [agency_test_lib, deployed_test_lib])
test('runtime_bench_waits', bench_waits, args: [trips_wasm, '2000'], suite: 'unit')
test('runtime_bench_tasks', bench_tasks, args: [script_set, '2000'], suite: 'unit')
test('runtime_scarce', executable('test_runtime_scarce', 'test_scarce.c', dependencies: [runtime_test_dep, scarce_dep], link_with: deployed_test_lib),
  suite: 'unit')
things = custom_target('things_maroon', input: 'things.proto', output: ['things.h', 'things_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
test_runtime_rows = executable('test_runtime_rows', 'test_rows.c', 'things.c', things, dependencies: runtime_test_dep)
test('runtime_rows', test_runtime_rows, suite: 'unit')
test('runtime_rows_wide', test_runtime_rows, args: 'wide', suite: 'unit')
# Every release adds its file: nodes of two builds must agree while a cluster is upgraded.
test_runtime_released = executable('test_runtime_released', 'test_released.c', dependencies: runtime_test_dep)
foreach release : ['0744753']
  test('runtime_released_' + release, test_runtime_released, args: files('../../released' / release / 'epochs.txt'), suite: 'unit', timeout: 120)
endforeach
test('runtime_released_level_4', test_runtime_released, args: [files('../../released/level-4/epochs.txt'), '4'], suite: 'unit', timeout: 120)
test('runtime_released_level_4_pauses', test_runtime_released, args: [files('../../released/level-4/epochs.txt'), '4'], env: ['FEED_PAUSES=3'],
  suite: 'unit', timeout: 120)
foreach level : ['5', '6', '8', '9', '10', '11']
  test('runtime_released_level_' + level, test_runtime_released, args: [files('../../released/level-' + level / 'epochs.txt'), level], suite: 'unit',
    timeout: 120)
endforeach
test_runtime_released_orders = executable('test_runtime_released_orders', 'test_released_orders.c', dependencies: runtime_test_dep,
  link_with: deployed_test_lib)
test_runtime_released_tasks = executable('test_runtime_released_tasks', 'test_released_tasks.c', dependencies: runtime_test_dep,
  link_with: [steps_test_lib, deployed_test_lib])
foreach level : ['5', '8', '9', '10', '11']
  test('runtime_released_orders_' + level, test_runtime_released_orders, args: [level, files('../../released/level-' + level / 'orders.txt')],
    suite: 'unit')
  test('runtime_released_tasks_' + level, test_runtime_released_tasks,
    args: [level, files('../../released/level-5/script.set', '../../released/level-' + level / 'tasks.txt')], suite: 'unit')
endforeach
test_runtime_released_values = executable('test_runtime_released_values', 'test_released_values.c', 'documents.c', dependencies: runtime_test_dep,
  link_with: deployed_test_lib)
test_runtime_released_expiry = executable('test_runtime_released_expiry', 'test_released_expiry.c', dependencies: runtime_test_dep,
  link_with: [keys_test_lib, deployed_test_lib] + keys_versions)
keys_recorded = []
foreach name : ['keys_full.set', 'keys_narrow.set', 'keys_plain.set', 'keys_other.set']
  keys_recorded += files('../../released/level-8' / name)
endforeach
foreach level : ['8', '9', '10', '11']
  test('runtime_released_values_' + level, test_runtime_released_values, suite: 'unit', timeout: 120, args: [level,
    files('../../released/level-8/documents_old.set', '../../released/level-8/documents_new.set', '../../released/level-' + level / 'values.txt')])
  test('runtime_released_expiry_' + level, test_runtime_released_expiry, suite: 'unit', timeout: 120,
    args: [level, keys_recorded, files('../../released/level-' + level / 'expiry.txt')])
endforeach
released_recorders = [test_runtime_released, test_runtime_released_orders, test_runtime_released_tasks, test_runtime_released_values,
  test_runtime_released_expiry]
# By hand: build/tests/unit/runtime/bench_runtime. As a test only that it runs.
bench_runtime = executable('bench_runtime', 'bench_runtime.c', dependencies: runtime_dep)
test('runtime_bench', bench_runtime, args: ['1000', '20000', '4'], suite: 'unit')
bench_rows = executable('bench_rows', 'bench_rows.c', 'rows_bench.c', rows_bench, dependencies: runtime_dep, link_with: restart_test_lib)
test('runtime_bench_rows', bench_rows, args: ['20000'], suite: 'unit')
test('runtime_generations', executable('test_runtime_generations', 'test_generations.c', dependencies: runtime_test_dep), args: version_sets,
  suite: 'unit')
bench_deployed = executable('bench_deployed', 'bench_deployed.c', dependencies: runtime_test_dep, link_with: deployed_test_lib)
test('runtime_bench_deployed', bench_deployed, args: ['20000'], suite: 'unit')

# examples/bank both ways: a ratio.
bank_maroon = custom_target('bank_maroon', input: '../../../examples/bank/bank.proto', output: ['bank.h', 'bank_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@/../../../examples/bank', '@INPUT@'])
bank_object = shared_module('bank', '../../../examples/bank/bank.c', bank_maroon, name_prefix: '', override_options: ['b_lundef=false'],
  c_args: '-w', include_directories: root_inc)
bank_wasm = custom_target('bank_wasm', input: ['../../../examples/bank/bank.c', bank_maroon[1]], output: 'bank.wasm',
  env: {'CFLAGS': '-O2 -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
bench_module = executable('bench_module', 'bench_module.c', dependencies: runtime_dep, link_args: export_api)
test('runtime_bench_module', bench_module, args: [bank_object, bank_wasm, '6400'], suite: 'unit')
# Prefetching.
basket = custom_target('basket_maroon', input: 'basket.proto', output: ['basket.h', 'basket_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
basket_wasm = custom_target('basket_wasm', input: ['basket.c', basket[1]], output: 'basket.wasm',
  env: {'CFLAGS': '-O2 -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
test('runtime_prefetch', executable('test_runtime_prefetch', 'test_prefetch.c', dependencies: runtime_test_dep),
  args: basket_wasm, suite: 'unit', timeout: 120)
# Pending index keys.
entries = custom_target('entries_maroon', input: 'entries.proto', output: ['entries.h', 'entries_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: maroon_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
entries_wasm = custom_target('entries_wasm', input: ['entries.c', entries[1]], output: 'entries.wasm', depend_files: 'entries_steps.h',
  env: {'CFLAGS': '-O2 -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
test('runtime_index_merges', executable('test_runtime_index_merges', 'test_index_merges.c', dependencies: runtime_test_dep,
  link_with: deployed_test_lib), args: entries_wasm, suite: 'unit', timeout: 300)
# Log lines, failure reports and call counters.
trips_logging = custom_target('trips_logging', input: ['trips_logging.c', trips[1]], output: 'trips_logging.wasm', depend_files: 'trips.c',
  env: {'CFLAGS': '-O2 -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
test('runtime_report', executable('test_runtime_report', 'test_report.c', trips[0], dependencies: runtime_test_dep,
  link_with: [agency_test_lib, deployed_test_lib]), args: [trips_wasm, trips_logging], suite: 'unit', timeout: 120)
# Callers. The simulator runs the same application.
vault = custom_target('vault_maroon', input: 'vault.proto', output: ['vault.h', 'vault_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_2_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
vault_lib = static_library('vault', 'vault_methods.c', 'vault_machine.c', vault, c_args: '-Dmrn_module=vault_module', include_directories: root_inc,
  dependencies: protobuf_c_dep)
test('runtime_callers', executable('test_runtime_callers', 'test_callers.c', dependencies: [runtime_test_dep, tasks_proto_dep],
  link_with: [vault_lib, deployed_test_lib]), suite: 'unit', timeout: 120)
