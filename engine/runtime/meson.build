# Durable calls: tables and methods of the application `maroon` are one schema, in two files. Its layout is
# stored in every data directory, so it stays in ABI 1 and semantics 1.
task_proto = custom_target('task_proto', input: ['../../proto/tasks.proto', 'tasks/tables.proto'], output: 'maroon.proto', capture: true,
  command: [files('tasks/schema.sh'), '@INPUT@'])
task_schema = custom_target('task_schema', input: task_proto, output: ['maroon.h', 'maroon_main.c'],
  depend_files: '../../include/maroon/options.proto',
  command: [find_program('protoc'), '--plugin=' + protoc_gen_maroon.full_path(), '--maroon_out=lang=c-legacy-1:@OUTDIR@', '-I@OUTDIR@',
    '-I' + meson.project_source_root() / 'include', '@INPUT@'], depends: protoc_gen_maroon)
task_schema_lib = static_library('task_schema', task_schema, c_args: ['-w', '-Dmrn_module=runtime_task_module'], include_directories: root_inc)
# The same schema as levels 5 to 7 have it, as a descriptor set.
task_legacy_set = custom_target('task_legacy_set', input: 'tasks/legacy/legacy.proto', output: 'legacy.pb',
  depend_files: '../../include/maroon/options.proto',
  command: [find_program('protoc'), '--descriptor_set_out=@OUTPUT@', '-I@CURRENT_SOURCE_DIR@/tasks/legacy',
    '-I' + meson.project_source_root() / 'include', '@INPUT@'])
task_legacy = custom_target('task_legacy', input: task_legacy_set, output: 'task_legacy_set.c', capture: true,
  command: [embed_py, 'task_legacy_set', '@INPUT@'])

# The control plane reads snapshot files without the rest of the runtime.
snapshot_chain_lib = static_library('snapshot_chain', 'snapshot/chain.c', 'snapshot/cursor.c', 'snapshot/hashes.c',
  'snapshot/key_names.c', 'state/key_file.c', 'state/key_files.c',
  include_directories: root_inc, dependencies: [common_dep, proto_dep, protobuf_c_dep, schema_dep, dependency('threads')])
runtime_lib = static_library('runtime',
  'capacity.c', 'crash.c',
  'derive.c', 'leases.c', 'legacy.c', 'level.c', 'reclaim.c', 'runtime.c', 'stored_calls.c', 'stored_queues.c', 'stored_rows.c',
  'deploy/activate.c', 'deploy/admin_commands.c', 'deploy/catalogue.c', 'deploy/compatibility.c', 'deploy/deployment.c',
  'deploy/collection.c', 'deploy/engines.c', 'deploy/loaded_versions.c', 'deploy/prune_job.c',
  'deploy/pruned_values.c', 'deploy/remove.c', 'deploy/row_migration.c', 'deploy/staged_version.c', 'deploy/upload.c', 'deploy/usage.c', 'deploy/waste.c',
  'exec/admission.c', 'exec/app_config.c', 'exec/app_config_legacy.c', 'exec/idempotency.c', 'exec/key_markers.c',
  'exec/callers.c', 'exec/context.c', 'exec/digests.c', 'exec/execute.c', 'exec/failure_body.c', 'exec/failures.c', 'exec/flat.c', 'exec/methods.c', 'exec/module.c', 'exec/observe.c',
  'exec/import.c', 'exec/lookahead.c', 'exec/read.c', 'exec/report.c', 'exec/row_access.c', 'exec/row_slots.c', 'exec/scan.c',
  'exec/write_limit.c',
  'exec/scan_visits.c', 'exec/spans.c',
  'snapshot/found.c', 'snapshot/restore.c', 'snapshot/restore_file.c', 'snapshot/snapshot.c',
  'state/expired_ranges.c', 'state/growth.c', 'state/keys.c', 'state/layout.c', 'state/members.c', 'state/pages.c', 'state/ranges.c', 'state/results.c',
  'state/key_horizon.c',
  'state/key_index.c', 'state/key_locator.c', 'state/key_sealing.c', 'state/key_store.c', 'state/page_log.c', 'state/sealed_keys.c',
  'state/rings.c', 'state/secret.c', 'state/segments.c', 'state/settings.c', 'state/span.c', 'state/state.c', 'state/table.c', 'state/zero_pages.c',
  'tables/btree.c', 'tables/btree_add.c', 'tables/btree_check.c', 'tables/btree_nodes.c',
  'tables/generations.c', 'tables/indexes.c', 'tables/packed_leaf.c', 'tables/prefetch.c', 'tables/readahead.c',
  'tables/row_blobs.c', 'tables/row_values.c', 'tables/rows.c',
  'tasks/repair/blocked.c', 'tasks/callers.c', 'tasks/change.c', 'tasks/check.c', 'tasks/children.c', 'tasks/children_check.c',
  'tasks/external/actions.c', 'tasks/external/claims.c', 'tasks/cleanup.c', 'tasks/compensations.c', 'tasks/deferred_calls.c', 'tasks/expiry.c',
  'tasks/external/calls.c', 'tasks/external/holds.c', 'tasks/inline_steps.c', 'tasks/legacy/legacy.c', 'tasks/list.c', 'tasks/markers.c', 'tasks/messages.c',
  'tasks/ids.c', 'tasks/external/keys.c', 'tasks/past_runs.c', 'tasks/legacy/restored_legacy.c',
  'tasks/observe.c', 'tasks/omitted.c', 'tasks/external/names.c', 'tasks/external/offers.c', 'tasks/external/settlements.c', 'tasks/external/takeover.c',
  'tasks/orphans.c', 'tasks/parts.c', 'tasks/pieces.c', 'tasks/restored.c', 'tasks/rewind.c',
  'tasks/scheduler.c', 'tasks/schedules.c', 'tasks/select.c', 'tasks/started.c', 'tasks/steps.c', 'tasks/system.c', 'tasks/versions.c',
  'tasks/repair/checkpoints.c', 'tasks/repair/repair.c', 'tasks/traces.c', 'tasks/external/destinations.c',
  'tasks/external/answers.c', 'tasks/archive.c', 'tasks/attachments.c', 'tasks/endings.c', 'tasks/transitions.c',
  'tasks/finished.c', 'tasks/room.c', 'tasks/wait.c', 'tasks/wake.c',
  'tasks/repair/adoption.c', 'tasks/repair/history.c', 'tasks/repair/history_values.c', 'tasks/repair/playback.c', 'tasks/repair/playback_rows.c', 'tasks/repair/recording.c',
  'tasks/repair/copies.c', 'tasks/repair/seen_rows.c', 'tasks/repair/rehearsal.c', 'tasks/repair/misread.c',
  'tasks/external/lines.c', 'tasks/queues/queues.c', 'tasks/queues/check.c', 'tasks/queues/deploy.c',
  'watch/change_ring.c', 'watch/read_set.c', 'watch/tracked_read.c',
  task_legacy,
  task_schema[0], objects: task_schema_lib.extract_all_objects(recursive: false),
  include_directories: root_inc, link_with: snapshot_chain_lib,
  dependencies: [common_dep, proto_dep, protobuf_c_dep, schema_dep, wasm_dep, dependency('threads')])
# With planted bugs (lib/common/mutant.h) they are compiled anew, for the simulator.
tasks_sources = files('tasks/children.c', 'tasks/expiry.c',
  'tasks/external/calls.c', 'tasks/external/holds.c', 'tasks/scheduler.c', 'tasks/compensations.c', 'tasks/wake.c')
repair_sources = files('tasks/repair/blocked.c', 'tasks/repair/checkpoints.c', 'tasks/children.c', 'tasks/external/calls.c', 'tasks/repair/repair.c')
rules_sources = repair_sources + files('tasks/repair/adoption.c', 'tasks/attachments.c', 'tasks/cleanup.c', 'tasks/external/keys.c', 'tasks/external/names.c',
  'tasks/external/settlements.c', 'tasks/external/takeover.c', 'tasks/orphans.c', 'tasks/restored.c')
offers_sources = files('tasks/external/offers.c')
traces_sources = files('tasks/traces.c')
destinations_sources = files('tasks/external/destinations.c')
queues_sources = files('tasks/queues/queues.c')
cleanup_sources = files('tasks/cleanup.c', 'tasks/compensations.c')
callers_sources = files('exec/callers.c', 'exec/execute.c', 'exec/read.c', 'tasks/callers.c')
watch_sources = files('watch/change_ring.c', 'watch/read_set.c')
blobs_sources = files('exec/row_slots.c', 'tables/row_blobs.c')
key_files_sources = files('state/key_file.c', 'state/key_files.c', 'state/sealed_keys.c')
key_locator_sources = files('state/key_locator.c')
runtime_inc = include_directories('.')
runtime_dep = declare_dependency(link_with: [applications_lib, runtime_lib], sources: task_schema[0], include_directories: root_inc,
  dependencies: [proto_dep, protobuf_c_dep, schema_dep, applications_proto_dep])
