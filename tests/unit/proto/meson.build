test('wire', executable('test_wire', 'test_wire.c', dependencies: [proto_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('wire_digest', executable('test_digest', 'test_digest.c', dependencies: [proto_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('reasons', executable('test_reasons', 'test_reasons.c', dependencies: [proto_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('date', executable('test_date', 'test_date.c', dependencies: [proto_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('utf8', executable('test_utf8', 'test_utf8.c', dependencies: [proto_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('caller', executable('test_caller', 'test_caller.c', dependencies: [proto_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('packet_cipher', executable('test_packet_cipher', 'test_packet_cipher.c', dependencies: [packet_cipher_dep, gnutls_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('wire_members', executable('test_wire_members', 'test_members.c', dependencies: [proto_dep, cmocka_dep]), suite: 'unit', timeout: 60)
