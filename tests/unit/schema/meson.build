protoc = find_program('protoc')
maroon_out = [protoc, '--plugin=' + protoc_gen_maroon.full_path(), '--maroon_out=@OUTDIR@', '-I' + meson.project_source_root() / 'include']
# The same for tests of stored modules: semantics 1, with ABI 1 or 2.
legacy_1_out = maroon_out + '--maroon_opt=lang=c-legacy-1'
legacy_2_out = maroon_out + '--maroon_opt=lang=c-legacy-2'
kinds = custom_target('kinds_maroon', input: 'kinds.proto', output: ['kinds.h', 'kinds_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
test('schema', executable('test_schema', 'test_schema.c', 'kinds_methods.c', kinds, dependencies: [schema_dep, cmocka_dep]), suite: 'unit')
test('schema_clock', executable('test_clock', 'test_clock.c', dependencies: [schema_dep, cmocka_dep]), suite: 'unit')
test('schema_protos', find_program('python3'), args: [files('test_protos.py'), protoc_gen_maroon, meson.project_source_root() / 'include'],
  suite: 'unit')
test('schema_routes', find_program('python3'), suite: 'unit', timeout: 120,
  args: [files('test_routes.py'), protoc_gen_maroon, meson.project_source_root() / 'include'])
test('schema_diagnostics', find_program('python3'), suite: 'unit', timeout: 120,
  args: [files('test_diagnostics.py'), protoc_gen_maroon, meson.project_source_root() / 'include'])

# Versions of one application, then two of another one.
version_sets = []
foreach version : ['first', 'second', 'third', 'reused', 'prompt', 'waiting']
  version_sets += custom_target('schema_' + version, input: 'versions/' + version + '.proto', output: version + '.set',
    depend_files: '../../../include/maroon/options.proto', command: [protoc, '--include_imports', '--descriptor_set_out=@OUTPUT@',
      '-I' + meson.project_source_root() / 'include', '-I@CURRENT_SOURCE_DIR@/versions', '@INPUT@'])
endforeach
test('schema_plan', executable('test_plan', 'test_plan.c', dependencies: [schema_dep, cmocka_dep]), args: version_sets, suite: 'unit')
test('schema_plan_rules', find_program('python3'), args: [files('test_plan_rules.py'),
  executable('print_plan', 'print_plan.c', dependencies: schema_dep), meson.project_source_root() / 'include'], suite: 'unit', timeout: 300)
test('schema_stored', executable('test_stored', 'test_stored.c', dependencies: [schema_dep, cmocka_dep]), suite: 'unit')

spans_protoc = [protoc, '-I' + meson.project_source_root() / 'include', '-I@CURRENT_SOURCE_DIR@', '@CURRENT_SOURCE_DIR@/spans.proto']
spans_depends = files('spans.proto', '../../../include/maroon/options.proto')
test('schema_spans', executable('test_spans', 'test_spans.c', dependencies: [schema_dep, cmocka_dep]), suite: 'unit', args: [
  custom_target('spans_set', output: 'spans.set', depend_files: spans_depends,
    command: spans_protoc + ['--include_imports', '--descriptor_set_out=@OUTPUT@']),
  custom_target('spans_sample', input: 'spans.txtpb', output: 'spans.bin', feed: true, capture: true, depend_files: spans_depends,
    command: spans_protoc + ['--encode=test.spans.v1.All', '--deterministic_output'])])

values = custom_target('values_maroon', input: 'values.proto', output: ['values.h', 'values_main.c'], depends: protoc_gen_maroon,
  command: maroon_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
test('schema_values', executable('test_values', 'test_values.c', 'values_node.c', values, dependencies: [schema_dep, cmocka_dep]), suite: 'unit')

test('schema_codec_plan', executable('test_codec_plan', 'test_codec_plan.c', dependencies: [schema_dep, cmocka_dep]), suite: 'unit',
  timeout: 120, args: custom_target('plans_set', input: 'plans.proto', output: 'plans.set', depend_files: '../../../include/maroon/options.proto',
    command: [protoc, '-I' + meson.project_source_root() / 'include', '-I@CURRENT_SOURCE_DIR@', '--include_imports',
      '--descriptor_set_out=@OUTPUT@', '@INPUT@']))
