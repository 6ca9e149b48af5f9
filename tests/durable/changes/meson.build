changes_modules = []
foreach version : ['1', '2']
  name = 'changes_' + version
  proto = custom_target(name + '_proto', input: 'changes.proto', output: name + '.proto', capture: true,
    command: ['sed', 's|// ' + version + ': ||;', '@INPUT@'])
  generated = custom_target(name + '_maroon', input: proto, output: [name + '.h', name + '_main.c'], depends: protoc_gen_maroon,
    depend_files: '../../../include/maroon/options.proto', command: maroon_out + ['-I@OUTDIR@', '@INPUT@'])
  changes_modules += custom_target(name, input: ['changes.c', generated[1]], output: name + '.wasm', build_by_default: true,
    env: {'CFLAGS': '-O2 -DVERSION=' + version + ' -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
endforeach
test('durable_changes', python, args: [files('../changes.py'), durable_model[0], changes_modules], suite: 'unit', timeout: 300,
  env: cluster_environment)
