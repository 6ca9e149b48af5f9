relay = custom_target('relay_maroon', input: 'relay.proto', output: ['relay.h', 'relay_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: maroon_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
relay_module = custom_target('relay', input: ['relay.c', relay[1]], output: 'relay.wasm', build_by_default: true,
  env: {'CFLAGS': '-O2 -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
test('durable_destinations', python, args: [files('../destinations.py'), meson.project_build_root()], suite: 'sim', timeout: 300,
  env: cluster_environment, depends: [durable_model[0], relay_module])
