test('identity', executable('test_identity', 'test_identity.c', dependencies: [security_dep, cmocka_dep],
  implicit_include_directories: false), suite: 'unit', timeout: 120)
