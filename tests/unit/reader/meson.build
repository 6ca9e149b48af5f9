test('reader_store', executable('test_store', 'test_store.c', objects: maroon_reader.extract_objects(feed_store_sources),
  dependencies: [cmocka_dep, capture_dep], link_args: '-Wl,--wrap=pwrite64'), suite: 'unit')
test('reader_nodes_view', executable('test_nodes_view', 'test_nodes_view.c',
  objects: maroon_reader.extract_objects(reader_view_sources),
  dependencies: [cmocka_dep, reader_deps]), suite: 'unit')
