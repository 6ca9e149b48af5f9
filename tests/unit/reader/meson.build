test('reader_store', executable('test_store', 'test_store.c', feed_store_sources, dependencies: [cmocka_dep, trace_dep],
  link_args: '-Wl,--wrap=pwrite64'), suite: 'unit')
