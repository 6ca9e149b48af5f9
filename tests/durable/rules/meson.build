# Gateways get both options for the actions, as from a TypeScript module.
rules_served = custom_target('rules_served', input: 'app/rules.proto', output: 'served.proto', capture: true,
  command: ['sed', '/; .. actions$/{p;s/external/actions/}', '@INPUT@'])
rules_set = custom_target('rules_set', input: rules_served, output: 'rules.pb',
  command: [protoc_c, '--descriptor_set_out=@OUTPUT@', '--include_imports', '-I@OUTDIR@',
            '-I' + meson.project_source_root() / 'include', '@INPUT@'])
rules_set_c = custom_target('rules_set_c', input: rules_set, output: 'rules_set.c', capture: true, command: [embed_py, 'rules_set', '@INPUT@'])

rules_app = custom_target('rules_maroon', input: 'app/rules.proto', output: ['rules.h', 'rules_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: maroon_out + ['-I@CURRENT_SOURCE_DIR@/app', '@INPUT@'])
rules_modules = []
foreach dialect, level : {'c': '11', 'c9': '9'}
  foreach version : ['1', '2']
    rules_modules += custom_target('rules_' + dialect + '_' + version, input: ['app/rules.c', rules_app[1]],
      output: dialect + '_' + version + '.wasm', build_by_default: true,
      env: {'CFLAGS': '-O2 -DVERSION=@0@ -DLEVEL=@1@ -I@2@'.format(version, level, meson.current_build_dir())},
      command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
  endforeach
endforeach

subdir('twin')
rules_modules += custom_target('rules_c_3', input: ['app/rules.c', twin_app[1]], output: 'c_3.wasm', build_by_default: true,
  env: {'CFLAGS': twin_flags}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])

# The application's messages for protobuf-c, without options and prefixes.
rules_plain = custom_target('rules_plain', input: 'app/rules.proto', output: 'program.proto', capture: true,
  command: ['sed', '-E', '/^service/,/^}/d; /^ *(package|import|option) /d; s/ [[][(].*[]]//; s/^  ([A-Z]+_|optional )/  /', '@INPUT@'])
rules_messages = custom_target('rules_messages', input: rules_plain, output: ['program.pb-c.c', 'program.pb-c.h'],
  command: [protoc_c, '--c_out=@OUTDIR@', '--proto_path=@OUTDIR@', '@INPUT@'])

rules_gateway_sources = []
foreach source : gateway_outside_sources
  if fs.name(source) not in ['nodes.c', 'outside.c'] # see gateways.c
    rules_gateway_sources += source
  endif
endforeach
rules_deps = [runtime_test_dep, sodium_dep, common_dep, http_client_dep, tasks_proto_dep, transcode_dep]
rules_lib = static_library('rules', 'clock.c', 'gateways.c', 'history.c', 'main.c', 'node.c', 'operators.c', 'oracle.c', 'provider.c',
  'scenario.c', 'world.c', rules_messages[1], dependencies: rules_deps)
rules_program = {
  'objects': rules_lib.extract_all_objects(recursive: false),
  'link_with': [deployed_test_lib, static_library('rules_gateway', rules_messages, rules_set_c, c_args: '-w', dependencies: protobuf_c_dep,
    objects: maroon_gateway.extract_objects(rules_gateway_sources))],
  'dependencies': rules_deps,
}
rules_model = executable('model', kwargs: rules_program)

executable('model-mutant', '../../cluster/helpers/revocation_mutant.c', rules_sources, queues_sources,
  '../../../gateway/outside/outcome.c', '../../../gateway/outside/pace.c',
  c_args: '-DMAROON_MUTANTS', include_directories: runtime_inc, build_by_default: false, kwargs: rules_program)

foreach name, words : {'rules': ['--seeds', '1000', '--transitions'], 'rules_level_9': ['--level', '9', '--seeds', '1000'],
    'rules_restores': ['--restores', '--only-c', '--seeds', '200'], 'rules_moves': ['--moves', '--seeds', '100'],
    'rules_cleanup_after_deployment': ['--moves', '--first', '687975431', '--seeds', '1']}
  test('durable_' + name, python, args: [files('run.py'), meson.project_build_root(), words], timeout: 600,
    suite: name == 'rules_level_9' ? ['sim', 'long'] : 'sim', env: cluster_environment, depends: [rules_model, rules_modules])
endforeach
