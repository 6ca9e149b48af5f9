# Tests that need etcd start their own on free loopback ports; without etcd they are skipped (77).
controlplane_fixture = static_library('controlplane-fixture', ['fixture.c', 'arbiter_node.c'], dependencies: [controlplane_dep, threads_dep])
foreach name : ['mailbox', 'etcd', 'etcd_hostile', 'etcd_members', 'etcd_tls', 'arbiter_etcd', 'arbiter_publish', 'arbiter_embedded', 'snapshot',
                'etcd_tokens', 'etcd_silent', 'store_identity', 'identity', 'level', 'members', 'admin_members', 'budget', 'forgotten', 'log', 'control_log', 'admin_server', 'upload']
  if not fs.exists('test_' + name + '.c')
    continue
  endif
  test('controlplane-' + name,
    executable('test_controlplane_' + name, 'test_' + name + '.c', link_with: controlplane_fixture,
      dependencies: [controlplane_dep, runtime_dep, cmocka_dep, threads_dep]),
    suite: name in ['etcd_members', 'arbiter_publish'] ? slow_unit : 'unit', timeout: 120)
endforeach
test('controlplane-control',
  executable('test_controlplane_control', 'test_control.c',
    objects: maroonctl_exe.extract_objects(ctl_client_sources),
    link_with: controlplane_fixture, include_directories: root_inc,
    dependencies: [controlplane_dep, runtime_dep, cmocka_dep, threads_dep]),
  env: {'MAROONCTL': maroonctl_exe.full_path()}, depends: maroonctl_exe, suite: 'unit', timeout: 120)
test('controlplane-gateways_1000',
  executable('test_controlplane_gateways_1000', 'test_gateways_1000.c', link_with: controlplane_fixture,
    dependencies: [controlplane_dep, gateway_core_dep, cmocka_dep, threads_dep]),
  suite: slow_unit, timeout: 120)
range_bursts_wraps = []
foreach name : ['clock_gettime', 'etcd_transaction', 'etcd_lease_grant', 'etcd_lease_keep_alive', 'etcd_default_timeout_ms', 'etcd_retry_delay_ms']
  range_bursts_wraps += '-Wl,--wrap=' + name
endforeach
test('controlplane-range_bursts',
  executable('test_controlplane_range_bursts', 'test_range_bursts.c', link_args: range_bursts_wraps,
    dependencies: [controlplane_dep, cmocka_dep, threads_dep]),
  suite: 'unit', timeout: 120)
test('controlplane-from_config',
  executable('test_controlplane_from_config', 'test_from_config.c', include_directories: root_inc,
    dependencies: [controlplane_dep, config_dep, cmocka_dep]),
  suite: 'unit')
# The object store, against a real S3 server that npm installs into the build directory; without npm those are skipped.
store_fixture = static_library('store-fixture', 'store_fixture.c', 'dump_fixture.c', 'journal_log.c', dependencies: [controlplane_dep, cmocka_dep, threads_dep])
foreach name : ['s3_xml', 'store_dir', 'store_s3', 'store_faults', 'store_credentials', 'dump', 'dump_history', 'dump_key', 'dump_format_1', 'dump_turns', 'stretches', 'salvage', 's3_answers']
  if not fs.exists('test_' + name + '.c')
    continue
  endif
  test('controlplane-' + name,
    executable('test_controlplane_' + name, 'test_' + name + '.c', link_with: [store_fixture, controlplane_fixture],
      # The journal is cut at chosen reads of it.
      link_args: name == 'stretches' ? ['-Wl,--wrap=pread64'] : [],
      dependencies: [controlplane_dep, config_dep, cmocka_dep, threads_dep]),
    env: ['MAROON_SOURCE=' + meson.project_source_root(), 'MAROON_BUILD=' + meson.project_build_root()],
    suite: name in ['store_faults', 'dump', 'dump_turns'] ? slow_unit : 'unit', timeout: 120)
endforeach
test('controlplane-dump_archive',
  executable('test_controlplane_dump_archive', 'test_dump_archive.c', link_with: [store_fixture, controlplane_fixture],
    link_args: ['-Wl,--wrap=clock_gettime', '-Wl,--wrap=object_store_list', '-Wl,--wrap=object_store_put'],
    dependencies: [controlplane_dep, config_dep, cmocka_dep, threads_dep]),
  suite: 'unit', timeout: 300)
test('store-install', find_program('python3'), args: files('../../store/test_install.py'), suite: 'unit', timeout: 120)
test('controlplane-restore',
  executable('test_controlplane_restore', 'test_restore.c', link_with: [store_fixture, controlplane_fixture],
    dependencies: [restore_dep, cmocka_dep, threads_dep]),
  args: bank_wasm, suite: 'unit', timeout: 120)
