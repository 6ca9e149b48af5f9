sim_keys_wraps = []
foreach name : ['fdatasync', 'fsync', 'open64', 'close', 'pread64', 'posix_fadvise64', 'rename', 'unlink', 'unlinkat']
  sim_keys_wraps += '-Wl,--wrap=' + name
endforeach
sim_keys_sources = ['sim_keys.c', 'read_cache.c', key_locator_sources]
sim_keys_args = ['-DBUCKET_BITS=10']
sim_keys = executable('sim-keys', sim_keys_sources, c_args: sim_keys_args,
  dependencies: runtime_test_dep, link_with: deployed_test_lib, link_args: sim_keys_wraps)
executable('sim-keys-mutant', sim_keys_sources, key_files_sources, c_args: [sim_keys_args, '-DMAROON_MUTANTS'],
  build_by_default: false, dependencies: runtime_test_dep, link_with: deployed_test_lib, link_args: sim_keys_wraps)
test('sim_keys', sim_keys, suite: 'sim', timeout: 400, env: {'MALLOC_PERTURB_': '0'})
