# maroon-reader. It shares two files with the nodes' dataplane; neither needs DPDK.
reader_sources = files('main.c', 'reader.c', 'nodes.c', 'follower.c', 'executor.c', 'checkpoints.c', 'backfill.c', 'verifier.c',
  'server.c', 'guard.c', 'request.c', 'routes.c', 'status.c', '../dataplane/stages/machines.c', '../dataplane/stages/snapshots.c')
reader_sources += files('recorder_none.c')
reader_deps = [common_dep, controlplane_dep, config_dep, version_dep, runtime_dep, wasm_dep, security_dep]
reader_sources += files('sql/child.c', 'sql/routes.c')
reader_deps += sql_dep
