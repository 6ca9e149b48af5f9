test('wasm_reader', executable('test_wasm_reader', 'test_reader.c', dependencies: [wasm_dep, cmocka_dep]), suite: 'unit')

tricks = custom_target('tricks_maroon', input: 'tricks.proto', output: ['tricks.h', 'tricks_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
tricks_wasm = custom_target('tricks_wasm', input: ['tricks.c', tricks[1]], output: 'tricks.wasm',
  env: {'CFLAGS': '-O2 -I' + meson.current_build_dir()},
  command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
waits = custom_target('waits_maroon', input: 'waits.proto', output: ['waits.h', 'waits_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
waits_wasm = custom_target('waits_wasm', input: ['waits.c', waits[1]], output: 'waits.wasm',
  env: {'CFLAGS': '-O2 -I' + meson.current_build_dir()},
  command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
test_wasm_suspend = executable('test_wasm_suspend', 'test_suspend.c', 'node.c', tricks[0], waits[0], dependencies: [wasm_dep, cmocka_dep])
test('wasm_suspend', test_wasm_suspend, args: waits_wasm, suite: 'unit')
# As other tools may link it: the stack is above the variables.
layout_sh = files('../runtime/layout.sh')
waits_above = custom_target('waits_above', input: ['waits.c', waits[1]], output: 'waits_above.wasm', depend_files: layout_sh,
  command: ['sh', layout_sh, meson.project_source_root() / 'include', meson.current_build_dir(), '@OUTPUT@', '@INPUT@'])
test('wasm_suspend_stack_above', test_wasm_suspend, args: [waits_above, 'above'], suite: 'unit')
test_wasm_machine = executable('test_wasm_machine', 'test_machine.c', 'node.c', tricks[0], dependencies: [wasm_dep, cmocka_dep])
test('wasm_machine', test_wasm_machine, args: tricks_wasm, suite: 'unit')
test('wasm_released_level_5', test_wasm_machine, args: files('../../released/level-5/tricks.wasm', '../../released/level-5/fuel.txt'),
  suite: 'unit')
test('wasm_check', executable('test_wasm_check', 'test_check.c', dependencies: [runtime_dep, cmocka_dep, scarce_dep]),
  args: tricks_wasm, suite: 'unit')
wasm_run = executable('wasm_run', 'run.c', 'node.c', tricks[0], dependencies: [wasm_dep, cmocka_dep, dependency('threads')])
executable('wasm_spec', 'spec.c', 'node.c', tricks[0], dependencies: [wasm_dep, cmocka_dep]) # for spec_suite.py
test('wasm_differential_abi_2', find_program('python3'), env: {'PYTHONDONTWRITEBYTECODE': '1'}, timeout: 900, suite: slow_unit,
  args: [files('test_differential.py'), wasm_run, tricks_wasm, '--abi', '2', '--seeds', '4'])
test('wasm_released_level_8', find_program('python3'), env: {'PYTHONDONTWRITEBYTECODE': '1'}, timeout: 900, suite: 'unit',
  args: [files('test_released.py'), wasm_run, files('../../released/level-8/generated.wasm', '../../released/level-8/fuel.txt')])
foreach name : ['stack', 'differential', 'abi_2', 'work']
  test('wasm_' + name, find_program('python3'), args: [files('test_' + name + '.py'), wasm_run, tricks_wasm],
    env: {'PYTHONDONTWRITEBYTECODE': '1'}, timeout: 900, suite: name == 'differential' ? slow_unit : 'unit')
endforeach
if get_option('b_sanitize') == 'none' # it compares with glibc, whose functions ASan replaces
  test('wasm_library', find_program('python3'), args: [files('test_library.py'), maroonctl_exe], depends: protoc_gen_maroon,
    timeout: 900, suite: ['unit', 'long'])
endif
