features_modules = []
foreach version, edit : {'1': '', '2': 's|^ *// 2: ||'}
  name = 'features_' + version
  proto = custom_target(name + '_proto', input: 'features.proto', output: name + '.proto', capture: true, command: ['sed', edit + ';', '@INPUT@'])
  generated = custom_target(name + '_maroon', input: proto, output: [name + '.h', name + '_main.c'], depends: protoc_gen_maroon,
    depend_files: '../../../include/maroon/options.proto', command: maroon_out + ['-I@OUTDIR@', '@INPUT@'])
  features_modules += custom_target(name, input: ['features.c', generated[1]], output: name + '.wasm', build_by_default: true,
    env: {'CFLAGS': '-O2 -DVERSION=' + version + ' -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
endforeach
