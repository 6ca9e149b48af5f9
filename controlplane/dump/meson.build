zstd_dep = dependency('libzstd', include_type: 'system')
dump_pb = custom_target('dump_proto', input: 'dump.proto', output: ['dump.pb-c.c', 'dump.pb-c.h'],
  command: [find_program('protoc-c'), '--c_out=' + meson.current_build_dir(), '--proto_path=' + meson.current_source_dir(), meson.current_source_dir() / 'dump.proto'])
dump_proto_lib = static_library('dump_proto', dump_pb, c_args: '-w', dependencies: protobuf_c_dep)
dump_proto_dep = declare_dependency(link_with: dump_proto_lib, sources: dump_pb[1], include_directories: include_directories('.', is_system: true),
  dependencies: protobuf_c_dep)
dump_sources = files('dump_archive.c', 'dump_catalog.c', 'dump_expire.c', 'dump_keys.c', 'dump_pointer.c', 'dump_time.c', 'dump_upload.c', 'dump_verify.c', 'dump_bytes.c', 'dump_check.c', 'dump_cluster_file.c', 'dump_fetch.c', 'dump_fetch_legacy.c', 'dump_history.c', 'dump_journal.c', 'dump_manifest.c', 'dump_object.c', 'dump_pages.c', 'dump_read.c', 'dump_show.c', 'dump_state.c', 'dump_store.c', 'dump_stretch.c', 'dumper.c')
