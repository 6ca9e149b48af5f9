plays = custom_target('plays_maroon', input: 'plays/plays.proto', output: ['plays.h', 'plays_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../include/maroon/options.proto', command: legacy_2_out + ['-I@CURRENT_SOURCE_DIR@/plays', '@INPUT@'])
durable_model = [executable('driver', 'driver.c', dependencies: [runtime_test_dep, sodium_dep], link_with: deployed_test_lib)]
# With the planted bugs of offers, queues, cleanups, repair, traces and partitions. `make sim-mutants` builds it.
executable('driver-mutant', 'driver.c', '../cluster/helpers/revocation_mutant.c', offers_sources, queues_sources, destinations_sources, cleanup_sources, repair_sources,
  traces_sources, callers_sources, c_args: '-DMAROON_MUTANTS',
  include_directories: runtime_inc, dependencies: [runtime_test_dep, sodium_dep], link_with: deployed_test_lib, build_by_default: false)
foreach version : ['1', '2']
  durable_model += custom_target('plays_' + version, input: ['plays/plays.c', plays[1]], output: 'plays_' + version + '.wasm',
    env: {'CFLAGS': '-O2 -DVERSION=' + version + ' -I' + meson.current_build_dir()}, build_by_default: true,
    command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
endforeach
subdir('semantics_2')
subdir('relay')
subdir('rules')
test('durable_model_cleanup', python, args: [files('model.py'), meson.project_build_root(), '--cleanup', '--seeds', '50'], suite: 'sim',
  timeout: 300, env: cluster_environment, depends: durable_model)
transfers = []
foreach version, script : {'1': '', '2': 's|// 2: ||'}
  name = 'transfers_' + version
  schema = custom_target(name + '_proto', input: 'transfers/transfers.proto', output: name + '.proto', capture: true,
    command: ['sed', '-e', script + ';', '@INPUT@'])
  code = custom_target(name + '_maroon', input: schema, output: [name + '.h', name + '_main.c'], depends: protoc_gen_maroon,
    depend_files: '../../include/maroon/options.proto', command: maroon_out + ['-I@OUTDIR@', '@INPUT@'])
  transfers += custom_target(name, input: ['transfers/transfers.c', code[1]], output: name + '.wasm', build_by_default: true,
    env: {'CFLAGS': '-O2 -DVERSION=' + version + ' -I' + meson.current_build_dir()},
    command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
endforeach
test('durable_repairs', python, args: [files('repairs.py'), meson.project_build_root()], suite: 'sim', timeout: 300,
  env: cluster_environment, depends: [durable_model[0], transfers])
foreach level, seeds : {'newest': '50', '8': '150', 'upgrade': '40'}
  test('durable_model_' + level, python, args: [files('model.py'), meson.project_build_root(), '--level', level, '--seeds', seeds],
    suite: level == 'newest' ? 'sim' : ['sim', 'long'], timeout: 300, env: cluster_environment, depends: durable_model)
endforeach
foreach name, words : {'agreement_c': ['c'], 'agreement_rust': ['rust'], 'agreement_ts': ['ts'], 'reconcile': [], 'strict': [], 'timeouts': []}
  test('durable_' + name, python, args: [files(name.split('_')[0] + '.py'), words], suite: ['cluster', 'long'], timeout: 400,
    env: cluster_environment)
endforeach
test('durable_clock_ahead', python, args: files('clock_ahead.py'), suite: ['cluster', 'long'], timeout: 400, env: cluster_environment)
test('durable_reconcile_level_9', python, args: [files('reconcile.py'), 'released'], suite: ['cluster', 'long'], timeout: 900,
  env: cluster_environment)
test('durable_reconcile_many', python, args: [files('reconcile.py'), '100000'], suite: ['cluster', 'long'], timeout: 900,
  env: cluster_environment)
subdir('queued')
subdir('tenants')
subdir('features')
subdir('changes')
subdir('values')
foreach level : ['9', '10', '11']
  test('durable_released_level_' + level, python, suite: ['unit', 'long'], timeout: 300, env: cluster_environment,
    args: [files('released.py'), durable_model[0], meson.project_source_root() / 'tests/released' / ('level-' + level)])
endforeach
alias_target('released-recorders', released_recorders, durable_model, transfers, queued_modules, features_modules,
  changes_modules, values_modules) # for tests/released/record.sh
