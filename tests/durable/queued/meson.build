queued_modules = []
foreach version, edit : {'1': '', '2': '/; .. v2: /{s/= [{].*v2: /= {/;s/$/};/}'}
  name = 'queued_' + version
  proto = custom_target(name + '_proto', input: 'queued.proto', output: name + '.proto', capture: true, command: ['sed', '-E', edit, '@INPUT@'])
  generated = custom_target(name + '_maroon', input: proto, output: [name + '.h', name + '_main.c'], depends: protoc_gen_maroon,
    depend_files: '../../../include/maroon/options.proto', command: maroon_out + ['-I@OUTDIR@', '@INPUT@'])
  queued_modules += custom_target(name, input: ['queued.c', generated[1]], output: name + '.wasm', build_by_default: true,
    env: {'CFLAGS': '-O2 -DVERSION=' + version + ' -I' + meson.current_build_dir()}, command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
endforeach
test('durable_queues', python, args: [files('../queues.py'), meson.project_build_root()], suite: 'sim', timeout: 300,
  env: cluster_environment, depends: [durable_model[0], queued_modules])
