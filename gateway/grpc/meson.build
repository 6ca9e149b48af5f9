# The files that reflection serves beside those of the applications. Stored descriptor sets omit the first two and their imports.
grpc_shared_protos = ['maroon/options.proto', 'google/api/annotations.proto']
grpc_own_protos = ['google/rpc/error_details.proto', 'google/rpc/status.proto', 'grpc/health/v1/health.proto',
  'grpc/reflection/v1/reflection.proto', 'grpc/reflection/v1alpha/reflection.proto']
grpc_proto_files = files('../../include/google/api/http.proto')
foreach name : grpc_shared_protos
  grpc_proto_files += files('../../include' / name)
endforeach
foreach name : grpc_own_protos
  grpc_proto_files += files('proto' / name)
endforeach
grpc_own_set = custom_target('grpc_own_set', output: 'own_files.pb', depend_files: grpc_proto_files,
  command: [find_program('protoc'), '--descriptor_set_out=@OUTPUT@', '--include_imports', '-I' + meson.current_source_dir() / 'proto',
    '-I' + meson.project_source_root() / 'include', grpc_shared_protos, grpc_own_protos])
grpc_own_files = custom_target('grpc_own_files', input: grpc_own_set, output: 'own_files.c', capture: true,
  command: [embed_py, 'grpc_own_files', '@INPUT@'])

grpc_parser_sources = files('details.c', 'files.c', 'framing.c', 'gzip.c', 'reflection.c')
gateway_server_sources += grpc_parser_sources + files('grpc.c', 'standard.c') + [grpc_own_files]
