wasm_sources = files('application.c', 'compile.c', 'elf_stack.c', 'control.c', 'floats.c', 'fuel.c', 'function.c', 'heap.c', 'imports.c', 'instruction.c', 'level.c', 'machine.c', 'module.c', 'optimizer.c', 'reader.c', 'saved.c', 'schema_section.c',
  'shared_code.c', 'suspend.c', 'text.c', 'translate.c', 'reach.c', 'frames.c', 'stack.c', 'stack_switch.S', 'trap_names.c', 'work.c')
foreach part : ['code', 'code_prelude', 'code_floats'] # stand at the beginning of the C that translate.c writes
  wasm_sources += custom_target('wasm_' + part, input: part + '.h', output: 'wasm_' + part + '.c', capture: true,
    command: [embed_py, 'wasm_' + part, '@INPUT@'])
endforeach
wasm_lib = static_library('wasm', wasm_sources, include_directories: root_inc, dependencies: [common_dep, proto_dep, schema_dep, dependency('dl')])
wasm_dep = declare_dependency(link_with: wasm_lib, include_directories: root_inc, dependencies: [common_dep, proto_dep, schema_dep, dependency('dl')])
