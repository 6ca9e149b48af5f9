ctl_sources = files('maroonctl.c', 'ctl_cat.c', 'ctl_rows.c', 'ctl_dump.c', 'ctl_dump_now.c', 'ctl_etcd.c', 'ctl_options.c', 'ctl_epochs.c', 'ctl_restore.c', 'ctl_settings.c', 'ctl_status.c',
  'ctl_loss.c', 'ctl_term.c', 'ctl_top.c', 'ctl_upgrade.c', 'ctl_verify.c', 'ctl_app.c', 'ctl_deploy.c', 'ctl_orders.c', 'ctl_task.c', 'ctl_history.c', 'app/app_logs.c', 'app/app_new.c', 'app/app_wasm.c', 'app/app_dev.c', 'app/app_plan.c', 'app/app_rows.c', 'app/app_test.c', 'app/app_checks.c', 'app/app_calls.c', 'app/app_epochs.c', 'app/app_outside.c')
ctl_sources += files('app/app_env.c', 'app/app_make.c', 'app/app_process.c', 'app/app_watch.c', 'app/app_worker.c')
ctl_sources += files('ctl_task_change.c', 'ctl_events.c', 'ctl_task_held.c', 'ctl_task_repair.c', 'ctl_dry_run.c')
ctl_sources += files('ctl_commands.c', 'ctl_flags.c', 'ctl_lookup.c', 'ctl_help.c', 'ctl_completion.c')
ctl_sources += files('app/app_language.c', 'app/app_c.c', 'app/app_typescript.c')
ctl_sources += files('app/app_admin.c', 'app/app_repair.c', 'app/app_versions.c', 'app/app_cache.c', 'app/app_image.c', 'app/app_sandbox.c')
ctl_sources += files('ctl_security.c', 'ctl_security_verdict.c')
ctl_sources += files('app/app_rust.c')
ctl_sources += files('ctl_cert.c', 'ctl_cert_show.c')
ctl_sources += files('ctl_key.c', 'ctl_revoke.c', 'ctl_signing_key.c')
ctl_client_sources = files('ctl_http.c', 'ctl_progress.c', 'ctl_tables.c', 'ctl_terminal.c', 'ctl_tls.c')
ctl_sources += ctl_client_sources
ctl_sources += files('history/history.c', 'history/history_node.c', 'history/history_relay.c', 'history/history_store.c', 'history/history_version.c')
ctl_sources += files('compare/compare_command.c', 'compare/compare_fields.c', 'compare/compare_judge.c', 'compare/compare_map.c',
  'compare/compare_match.c', 'compare/compare_observe.c', 'compare/compare_report.c', 'compare/compare_waiting.c')
ctl_sources += files('replay/replay.c', 'replay/replay_changed.c', 'replay/replay_trace.c', 'replay/replay_values.c')
ctl_sources += files('ctl_sql.c', 'ctl_state.c')
ctl_sources += files('ctl_admin.c', 'ctl_partitions.c')
ctl_sources += files('app/app_config.c', 'app/app_config_values.c', 'app/app_remove.c')
ctl_sources += files('ctl_clock.c', 'ctl_discovery.c', 'ctl_leader.c', 'ctl_member.c', 'ctl_member_plan.c', 'ctl_restore_source.c')
ctl_sources += files('ctl_loss_steps.c', 'loss_survey.c', 'ctl_restore_in_place.c', 'ctl_restore_report.c', 'ctl_task_omitted.c')
csv_dep = cc.find_library('csv', has_headers: 'csv.h')
ctl_import_file_sources = files('import/import_cell.c', 'import/import_csv.c', 'import/import_file.c', 'import/import_header.c', 'import/import_number.c', 'import/import_rows.c',
  'import/import_bytes.c', 'import/import_duration.c', 'import/import_enum.c', 'import/import_json.c', 'import/import_rules.c', 'import/import_split.c', 'import/import_time.c',
  'import/import_advice.c', 'import/import_functions.c', 'import/import_query.c', 'import/import_readings.c', 'import/import_source.c', 'import/import_strict.c')
ctl_sources += ctl_import_file_sources + files('import/import_batches.c', 'import/import_command.c', 'import/import_gateway.c', 'import/import_ids.c')
# The load of `maroonctl bench` is a program of its own, so that maroonctl does not link DPDK.
ctl_sources += files('bench/bench_command.c')
bench_template_sources = files('bench/bench_generator.c', 'bench/bench_template.c', 'ctl_tables.c')
bench_sources = bench_template_sources + files('bench/bench_load.c', 'bench/bench_main.c', 'bench/bench_method.c', 'bench/bench_pauses.c',
  'bench/bench_plot.c', 'bench/bench_report.c', 'bench/bench_results.c', 'bench/bench_schedule.c', 'ctl_progress.c', 'ctl_terminal.c')
# What `app new` and `app example` write.
ctl_sources += custom_target('app_examples', input: '../../examples/index.txt', output: 'app_examples.c', depfile: 'app_examples.d',
  env: {'PYTHONPATH': meson.project_source_root() / 'lib/common', 'PYTHONDONTWRITEBYTECODE': '1'}, depend_files: embed_py[1],
  command: [import('python').find_installation('python3'), files('app/embed_examples.py'), '@INPUT@', '@OUTPUT@', '@DEPFILE@'])
ctl_sources += files('setup/setup_bundle.c', 'setup/setup_etcd.c', 'setup/setup_etcd_keys.c', 'setup/setup_fabric.c', 'setup/setup_files.c', 'setup/setup_host.c', 'setup/setup_init.c', 'setup/setup_install.c', 'setup/setup_port.c')
foreach name, source : {'setup_templates': ['deploy/bundle', '.in'], 'setup_packaged': ['deploy/etc', '.conf'],
  'setup_drop_ins': ['deploy/systemd/maroon-node.service.d', '.conf']}
  ctl_sources += custom_target(name, output: name + '.c', depfile: name + '.d',
    command: [embed_py, name, meson.project_source_root() / source[0], '@OUTPUT@', '@DEPFILE@', source[1]])
endforeach
