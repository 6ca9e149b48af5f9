# maroon-reader. It shares two files with the nodes' dataplane; neither needs DPDK.
reader_view_sources = files('nodes_view.c', 'membership.c', 'verifier.c')
reader_sources = reader_view_sources + files('main.c', 'reader.c', 'nodes.c', 'follower.c', 'executor.c', 'checkpoints.c',
  'backfill.c', 'server.c', 'guard.c', 'request.c', 'room.c', 'routes.c', 'status.c', 'tracing.c',
  '../../dataplane/stages/compiler.c', '../../dataplane/stages/snapshots.c', '../../dataplane/stages/snapshot_plan.c')
reader_deps = [common_dep, controlplane_dep, config_dep, version_dep, runtime_dep, wasm_dep, security_dep]
reader_sources += files('sql/child.c', 'sql/routes.c')
reader_deps += sql_dep
feed_store_sources = files('feed/frame_file.c', 'feed/search.c', 'feed/store.c', 'feed/store_read.c')
reader_sources += feed_store_sources + files('feed/archive.c', 'feed/calls.c', 'feed/changes.c', 'feed/history.c', 'feed/recorder.c',
  'feed/row_key.c', 'feed/snapshot.c')
reader_deps += capture_dep
subdir('console')
