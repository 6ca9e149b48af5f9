test('ctl_app_test', find_program('python3'), suite: ['unit', 'long'], timeout: 300, depends: protoc_gen_maroon,
  args: [files('test_app_test.py'), maroonctl_exe, meson.project_source_root()], env: {'PYTHONDONTWRITEBYTECODE': '1'})
test('ctl_admin', find_program('python3'), suite: 'unit', timeout: 180, args: [files('test_admin.py'), maroonctl_exe],
  env: {'PYTHONDONTWRITEBYTECODE': '1', 'PYTHONPATH': meson.project_source_root() / 'tests/cluster'})
test('ctl_task', find_program('python3'), suite: 'unit', timeout: 60, args: [files('test_task.py'), maroonctl_exe],
  env: {'PYTHONDONTWRITEBYTECODE': '1'})
test('ctl_app_env', executable('test_app_env', 'test_app_env.c', '../../../cmd/ctl/app/app_env.c', dependencies: [common_dep, cmocka_dep]), suite: 'unit')
test('ctl_app_build', find_program('python3'), suite: 'unit', timeout: 300, depends: protoc_gen_maroon,
  args: [files('test_app_build.py'), maroonctl_exe, meson.project_source_root()], env: {'PYTHONDONTWRITEBYTECODE': '1'})
deployed_state = executable('deployed_state', 'deployed_state.c', dependencies: runtime_test_dep, link_with: deployed_test_lib)
test('ctl_status', find_program('python3'), suite: 'unit', timeout: 60, args: [files('test_status.py'), maroonctl_exe])
test('ctl_rows', find_program('python3'), suite: 'unit', timeout: 60, args: [files('test_rows.py'), maroonctl_exe, deployed_state],
  env: {'PYTHONDONTWRITEBYTECODE': '1'})
test('ctl_app_test_code', find_program('python3'), suite: 'unit', timeout: 600, depends: protoc_gen_maroon,
  args: [files('test_app_test_code.py'), maroonctl_exe])
test('ctl_help', find_program('python3'), suite: 'unit', timeout: 300, args: [files('test_help.py'), maroonctl_exe])
test('ctl_progress', find_program('python3'), suite: 'unit', timeout: 120, args: [files('test_progress.py'), maroonctl_exe, deployed_state])

# Run `make docs` when this fails.
test('maroonctl-md', find_program('sh'), suite: 'unit',
  args: ['-c', '"$1" help --markdown | diff -u "$2" -', 'sh', maroonctl_exe, meson.project_source_root() / 'docs/reference/maroonctl.md'])

test('ctl_app_sandbox', find_program('python3'), suite: 'unit', timeout: 300, depends: protoc_gen_maroon,
  args: [files('test_app_sandbox.py'), maroonctl_exe])

import_set = custom_target('import_set', input: 'import.proto', output: 'import.set', depend_files: '../../../include/maroon/options.proto',
  command: [find_program('protoc'), '--include_imports', '--descriptor_set_out=@OUTPUT@', '-I' + meson.project_source_root() / 'include',
    '-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
import_embedded = custom_target('import_embedded', input: import_set, output: 'import_set.c', capture: true,
  command: [embed_py, 'import_set', '@INPUT@'])
test('ctl_import', executable('test_ctl_import', 'test_import.c', import_embedded, objects: maroonctl_exe.extract_objects(ctl_import_file_sources),
  dependencies: [common_dep, transcode_dep, csv_dep, sqlite_dep, cmocka_dep]), suite: 'unit', timeout: 60)
import_rows = executable('import_rows', 'import_rows.c', import_embedded, objects: maroonctl_exe.extract_objects(ctl_import_file_sources),
  dependencies: [common_dep, transcode_dep, csv_dep, sqlite_dep])
test('ctl_import_query', find_program('python3'), suite: 'unit', timeout: 300, args: [files('test_import_query.py'), import_rows])

bench_set = custom_target('bench_set', input: 'bench.proto', output: 'bench.set',
  command: [find_program('protoc'), '--include_imports', '--descriptor_set_out=@OUTPUT@', '-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
bench_embedded = custom_target('bench_embedded', input: bench_set, output: 'bench_set.c', capture: true,
  command: [embed_py, 'bench_set', '@INPUT@'])
test('ctl_bench', executable('test_ctl_bench', 'test_bench.c', bench_embedded, bench_template_sources, '../../../cmd/ctl/bench/bench_schedule.c',
  dependencies: [common_dep, transcode_dep, cmocka_dep]), suite: 'unit', timeout: 60)

foreach name, cases : {'versions_c': 'C', 'versions_typescript': 'TypeScript', 'versions_rust': 'Rust'}
  test(name, find_program('python3'), suite: ['sdk', 'long'], timeout: 600, depends: protoc_gen_maroon,
    args: [files('test_app_versions.py'), maroonctl_exe, cases], env: {'PYTHONDONTWRITEBYTECODE': '1'})
endforeach
