protobuf_c_dep = dependency('libprotobuf-c', include_type: 'system')
protoc_c = find_program('protoc-c')

# Included as "schema/descriptor.pb-c.h", and compiled by itself, without our warnings.
schema_proto = custom_target('schema_proto', input: 'descriptor.proto', output: ['descriptor.pb-c.c', 'descriptor.pb-c.h'],
  command: [protoc_c, '--c_out=@OUTDIR@', '--proto_path=@CURRENT_SOURCE_DIR@', '@INPUT@'])
schema_proto_lib = static_library('schema_proto', schema_proto, c_args: '-w', dependencies: protobuf_c_dep)
schema_lib = static_library('schema', 'build.c', 'build_methods.c', 'build_tables.c', 'clock.c', 'conversion.c', 'copy.c', 'decode.c', 'describe.c', 'encode.c', 'index.c',
  'app_config.c', 'index_extended.c', 'external_routes.c', 'http_options.c', 'http_rule.c', 'access.c', 'build_access.c', 'build_watch.c',
  'join.c', 'layout.c', 'names.c', 'partition.c', 'plan.c', 'queue.c', 'stored.c', schema_proto[1],
  'build_library.c', 'join_types.c', 'merge.c', 'slots.c', 'cycles.c', 'heap.c', 'maps.c', 'descriptors.c', 'places.c',
  'changes.c', 'changes_access.c', 'changes_actions.c', 'changes_clients.c', 'changes_elements.c',
  'changes_queues.c', 'changes_routes.c', 'changes_size.c', 'changes_stored.c', 'changes_tables.c', 'changes_waiting.c', 'plan_text.c',
  include_directories: root_inc, dependencies: protobuf_c_dep)
schema_dep = declare_dependency(link_with: [schema_lib, schema_proto_lib], sources: schema_proto[1], include_directories: root_inc,
  dependencies: protobuf_c_dep)
