test('node_start_timeout', executable('test_start_timeout', 'test_start_timeout.c', objects: maroon_node.extract_objects(node_notify_sources),
  include_directories: root_inc, dependencies: [common_dep, cmocka_dep, threads_dep, systemd_dep]), suite: 'unit', timeout: 120)
