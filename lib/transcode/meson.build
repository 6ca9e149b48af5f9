transcode_sources = files(
  'base64.c', 'decimal.c', 'fingerprint.c', 'to_json.c', 'to_json_known.c', 'to_json_map.c', 'json_read.c', 'json_tokens.c', 'json_write.c', 'known.c', 'names.c',
  'masked.c', 'number.c', 'plan.c', 'schema.c', 'from_json.c', 'from_json_known.c', 'from_json_scalar.c', 'transcode.c', 'unpack.c')
jansson_dep = dependency('jansson', include_type: 'system')
math_dep = cc.find_library('m')
transcode_lib = static_library('transcode', transcode_sources, include_directories: root_inc,
  dependencies: [jansson_dep, protobuf_c_dep, sodium_dep, common_dep, schema_dep, math_dep])
transcode_dep = declare_dependency(link_with: transcode_lib, include_directories: root_inc,
  dependencies: [jansson_dep, protobuf_c_dep, sodium_dep, common_dep, schema_dep, math_dep])
