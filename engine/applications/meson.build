# An application NAME is NAME.c and proto/NAME/v1/NAME.proto; applications.c lists it, too.
applications = ['bank', 'echo']

# Protobuf code is generated beside its .proto in the build tree, so that it is included as "bank/v1/bank.pb-c.h", and
# compiled by itself, without our warnings.
applications_proto_root = meson.current_source_dir() / 'proto'
applications_proto_out = meson.current_build_dir() / 'proto'
applications_sources = files('applications.c', 'check.c', 'choose.c', 'module.c', 'stacks.c', 'wasm.c')
applications_protos = [] # for their json_name
applications_proto_sources = []
applications_proto_headers = []
foreach application : applications
  subdir('proto' / application / 'v1') # makes application_proto
  applications_sources += files(application + '.c')
  applications_protos += applications_proto_root / application / 'v1' / application + '.proto'
  applications_proto_sources += application_proto
  applications_proto_headers += application_proto[1]
endforeach
applications_proto_inc = include_directories('proto', is_system: true)
applications_proto_lib = static_library('applications_proto', applications_proto_sources,
  include_directories: applications_proto_inc, c_args: '-w', dependencies: protobuf_c_dep)
applications_proto_dep = declare_dependency(link_with: applications_proto_lib, sources: applications_proto_headers,
  include_directories: applications_proto_inc)

# What protobuf-c's descriptors do not tell stands in protoc's.
applications_set = custom_target('applications_set', depend_files: applications_protos, output: 'applications.pb',
  command: [protoc_c, '--descriptor_set_out=@OUTPUT@', '--include_imports', '--proto_path=' + applications_proto_root, applications_protos])
applications_sources += custom_target('applications_set_c', input: applications_set, output: 'applications_set.c', capture: true,
  command: [embed_py, 'applications_set', '@INPUT@'])

# Uses include/maroon/application.h only, as any application does.
applications_lib = static_library('applications', applications_sources,
  include_directories: root_inc, dependencies: [common_dep, protobuf_c_dep, schema_dep, wasm_dep, applications_proto_dep])
