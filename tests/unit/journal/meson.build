foreach name : ['test_journal', 'test_journal_level', 'test_journal_recovery']
  test(name, executable(name, name + '.c', 'journal_test.c', dependencies: [journal_dep, cmocka_dep]),
    suite: name == 'test_journal_recovery' ? slow_unit : 'unit', timeout: 180)
endforeach
