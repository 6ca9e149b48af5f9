test('handshakes_engine', executable('test_handshakes_engine', 'test_engine.c', 'certificates.c',
  dependencies: [security_dep, sodium_dep, cmocka_dep]), suite: 'unit', timeout: 180)
test('handshakes_ports', executable('test_handshakes_ports', 'test_ports.c', 'certificates.c',
  dependencies: [port_dep, sodium_dep, cmocka_dep]), suite: 'unit', timeout: 180)
