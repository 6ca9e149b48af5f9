values_modules = []
foreach version : ['1', '2']
  name = 'values_' + version
  proto = custom_target(name + '_proto', input: 'values.proto', output: name + '.proto', capture: true,
    command: ['sed', 's|// ' + version + ': ||;', '@INPUT@'])
  generated = custom_target(name + '_maroon', input: proto, output: [name + '.h', name + '_main.c'], depends: protoc_gen_maroon,
    depend_files: '../../../include/maroon/options.proto', command: maroon_out + ['-I@OUTDIR@', '@INPUT@'])
  values_modules += custom_target(name, input: ['values.c', generated[1]], output: name + '.wasm', build_by_default: true,
    env: {'CFLAGS': '-O2 -DVERSION=' + version + ' -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
endforeach
test('durable_values', python, args: [files('../values.py'), durable_model[0], values_modules], suite: 'unit', timeout: 300,
  env: cluster_environment)
test('durable_values_upgrade', python, args: files('../values_upgrade.py'), suite: ['cluster', 'long'], timeout: 900,
  env: cluster_environment)
