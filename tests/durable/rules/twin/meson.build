# The generated files need a folder of their own.
twin_proto = custom_target('rules_twin_proto', input: '../app/rules.proto', output: 'rules.proto', capture: true,
  command: [python, '-B', files('../twin.py'), '@INPUT@'])
twin_app = custom_target('rules_twin_maroon', input: twin_proto, output: ['rules.h', 'rules_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../../../include/maroon/options.proto', command: maroon_out + ['-I@OUTDIR@', '@INPUT@'])
twin_flags = '-O1 -DVERSION=2 -DLEVEL=11 -I' + meson.current_build_dir()
