test('reader_store', executable('test_store', 'test_store.c', feed_store_sources, dependencies: [cmocka_dep, trace_dep],
  link_args: '-Wl,--wrap=pwrite64'), suite: 'unit')
test('reader_nodes_view', executable('test_nodes_view', 'test_nodes_view.c',
  files('../../../reader/nodes_view.c', '../../../reader/membership.c', '../../../reader/verifier.c'),
  dependencies: [cmocka_dep, reader_deps]), suite: 'unit')
