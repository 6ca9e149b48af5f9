application_proto = custom_target(application + '_proto', input: application + '.proto',
  output: [application + '.pb-c.c', application + '.pb-c.h'],
  command: [protoc_c, '--c_out=' + applications_proto_out, '--proto_path=' + applications_proto_root,
            meson.current_source_dir() / application + '.proto'])
