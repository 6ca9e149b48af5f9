# The interpreter again, with (maroon.semantics) = 2.
proto_2 = custom_target('plays_semantics_2', input: '../plays/plays.proto', output: 'plays.proto', capture: true,
  command: ['sed', 's/(maroon.abi) = 2/(maroon.semantics) = 2/', '@INPUT@'])
plays_2 = custom_target('plays_semantics_2_maroon', input: proto_2, output: ['plays.h', 'plays_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../include/maroon/options.proto', command: maroon_out + ['-I@OUTDIR@', '@INPUT@'])
foreach version : ['1', '2']
  durable_model += custom_target('plays_semantics_2_' + version, input: ['../plays/plays.c', plays_2[1]], output: 'plays_' + version + '.wasm',
    env: {'CFLAGS': '-O2 -DVERSION=' + version + ' -I' + meson.current_build_dir()}, build_by_default: true,
    command: [maroonctl_exe, 'app', 'wasm', '@OUTPUT@', '@INPUT@'])
endforeach
