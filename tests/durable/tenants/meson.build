# Version 1 has no partition keys.
tenants_modules = []
foreach version, edit : {'1': 's/partition_key) = true/partition_key) = false/', '2': ''}
  name = 'tenants_' + version
  proto = custom_target(name + '_proto', input: 'tenants.proto', output: name + '.proto', capture: true, command: ['sed', edit, '@INPUT@'])
  generated = custom_target(name + '_maroon', input: proto, output: [name + '.h', name + '_main.c'], depends: protoc_gen_maroon,
    depend_files: '../../../include/maroon/options.proto', command: maroon_out + ['-I@OUTDIR@', '@INPUT@'])
  tenants_modules += custom_target(name, input: ['tenants.c', generated[1]], output: name + '.wasm', build_by_default: true,
    env: {'CFLAGS': '-O2 -DVERSION=' + version + ' -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
endforeach
test('durable_partitions', python, args: [files('../partitions.py'), meson.project_build_root()], suite: 'sim', timeout: 300,
  env: cluster_environment, depends: [durable_model[0], tenants_modules])
