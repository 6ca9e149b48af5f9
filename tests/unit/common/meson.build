foreach name : ['app_log', 'buffer', 'contention', 'copy', 'forecast', 'format', 'loop', 'parts', 'queue']
  test('common_' + name, executable('test_' + name, 'test_' + name + '.c', dependencies: [common_dep, cmocka_dep]), suite: 'unit')
endforeach
