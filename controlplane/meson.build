# The control plane: one ordinary thread. It needs no DPDK.
jansson_dep = dependency('jansson', include_type: 'system')
microhttpd_dep = dependency('libmicrohttpd', include_type: 'system')
threads_dep = dependency('threads')
expat_dep = dependency('expat', include_type: 'system')
md_dep = dependency('libmd', required: false)
if not md_dep.found()
  md_dep = cc.find_library('md')
endif

subdir('store')
subdir('dump')
controlplane_lib = static_library('maroon-controlplane',
  'control.c', 'creation.c', 'control_config.c', 'control_directory.c', 'control_log.c', 'control_relay.c', 'failure_log.c', 'membership.c', 'outbox.c', 'rollback.c', 'dump/dump_turns.c', 'from_config.c',
  'etcd/etcd.c', 'etcd/etcd_json.c', 'etcd/etcd_members.c', 'etcd/etcd_refusal.c', 'etcd/etcd_token.c', 'etcd/etcd_watch.c',
  'arbiter/arbiter.c', 'arbiter/arbiter_identity.c', 'arbiter/arbiter_import.c', 'arbiter/arbiter_embedded.c', 'arbiter/arbiter_etcd.c', 'arbiter/arbiter_etcd_dump.c', 'arbiter/arbiter_etcd_enter.c',
  'arbiter/arbiter_etcd_follow.c', 'arbiter/arbiter_etcd_join.c', 'arbiter/arbiter_etcd_members.c', 'arbiter/arbiter_etcd_leader.c', 'arbiter/arbiter_etcd_level.c', 'arbiter/arbiter_etcd_publish.c', 'arbiter/arbiter_etcd_ranges.c',
  'arbiter/arbiter_etcd_turn.c', 'arbiter/arbiter_etcd_watchful.c', 'arbiter/arbiter_store.c', 'arbiter/json_file.c', 'arbiter/arbiter_values.c', 'arbiter/epochs.c',
  'arbiter/budget.c', 'arbiter/initial_settings.c', 'arbiter/nodes_differ.c', 'dump/dump_retention.c', 'arbiter/publisher.c',
  'revocation/revocation_etcd.c', 'revocation/revocation_file.c', 'revocation/revocation_store.c', 'revocation/revoker.c', 'admin/admin_revoked.c',
  'deploy/upload.c', 'catchup/fetch_costs.c', 'catchup/salvage.c', 'catchup/salvage_read.c', 'catchup/snapshot.c', 'catchup/stretches.c',
  'admin/admin.c', 'admin/admin_access.c', 'admin/admin_bootstrap.c', 'admin/admin_callers.c', 'admin/admin_calls.c', 'admin/admin_contents.c', 'admin/admin_damage.c', 'admin/admin_deploy.c', 'admin/admin_plan.c', 'admin/admin_dumps.c', 'admin/admin_alarms.c', 'admin/admin_epochs.c', 'admin/admin_gateways.c', 'admin/admin_reads.c', 'admin/admin_settings.c',
  'admin/admin_members.c', 'admin/admin_members_change.c', 'admin/admin_standby.c', 'admin/admin_status.c', 'admin/admin_tasks.c',
  'admin/admin_app_config.c', 'admin/admin_bind.c', 'admin/admin_clock.c', 'admin/admin_confirm.c', 'admin/admin_usage.c', 'admin/admin_queues.c', 'admin/admin_risks.c', 'admin/admin_health.c', 'admin/admin_reason.c', 'admin/admin_request.c', 'admin/admin_routes.c',
  'admin/admin_archive.c', 'admin/admin_security.c', 'admin/admin_snapshots.c', 'admin/admin_readers.c', 'catchup/reader_log.c', 'catchup/recent_log.c',
  'admin/admin_audit.c', 'admin/admin_guard.c', 'admin/admin_loss.c', 'admin/admin_listener.c', 'admin/audit_file.c', 'catchup/peer_request.c', 'catchup/key_sources.c',
  'admin/admin_advice.c', 'admin/admin_requests.c',
  store_sources, dump_sources,
  include_directories: root_inc, link_with: [snapshot_chain_lib, system_lib],
  dependencies: [common_dep, config_dep, proto_dep, security_dep, http_client_dep, curl_dep, jansson_dep, microhttpd_dep, threads_dep, expat_dep, md_dep, sodium_dep, zstd_dep, dump_proto_dep, journal_dep, replay_plan_dep, schema_dep, transcode_dep, wasm_dep, tasks_proto_dep])
controlplane_dep = declare_dependency(link_with: controlplane_lib, include_directories: root_inc,
  dependencies: [common_dep, config_dep, proto_dep, security_dep, http_client_dep, curl_dep, jansson_dep, microhttpd_dep, threads_dep, expat_dep, md_dep, sodium_dep, zstd_dep, dump_proto_dep, journal_dep, replay_plan_dep, schema_dep, transcode_dep, wasm_dep, tasks_proto_dep])

subdir('restore')
