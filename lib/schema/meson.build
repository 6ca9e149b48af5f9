protobuf_c_dep = dependency('libprotobuf-c', include_type: 'system')
protoc_c = find_program('protoc-c')

# Included as "schema/descriptor.pb-c.h", and compiled by itself, without our warnings.
schema_proto = custom_target('schema_proto', input: 'descriptor.proto', output: ['descriptor.pb-c.c', 'descriptor.pb-c.h'],
  command: [protoc_c, '--c_out=@OUTDIR@', '--proto_path=@CURRENT_SOURCE_DIR@', '@INPUT@'])
schema_proto_lib = static_library('schema_proto', schema_proto, c_args: '-w', dependencies: protobuf_c_dep)
schema_lib = static_library('schema', 'build/build.c', 'build/methods.c', 'build/tables.c', 'clock.c', 'codec/conversion.c', 'codec/copy.c', 'codec/decode.c', 'describe.c', 'codec/encode.c', 'index.c',
  'app_config.c', 'index_extended.c', 'external_routes.c', 'http_options.c', 'http_rule.c', 'access.c', 'build/access.c', 'build/watch.c',
  'join.c', 'build/layout.c', 'build/names.c', 'partition.c', 'changes/plan.c', 'queue.c', 'stored.c', schema_proto[1],
  'build/library.c', 'build/codec_plan.c', 'join_types.c', 'codec/merge.c', 'slots.c', 'build/cycles.c', 'codec/heap.c', 'codec/maps.c', 'descriptors.c', 'places.c',
  'well_known.c',
  'changes/changes.c', 'changes/access.c', 'changes/actions.c', 'changes/clients.c', 'changes/elements.c',
  'changes/queues.c', 'changes/routes.c', 'changes/size.c', 'changes/stored.c', 'changes/tables.c', 'changes/waiting.c', 'changes/plan_text.c',
  include_directories: root_inc, dependencies: protobuf_c_dep)
schema_dep = declare_dependency(link_with: [schema_lib, schema_proto_lib], sources: schema_proto[1], include_directories: root_inc,
  dependencies: protobuf_c_dep)
