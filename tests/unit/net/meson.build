foreach name : ['address', 'session', 'session_versions', 'names']
  test('net_' + name, executable('test_net_' + name, 'test_' + name + '.c',
    dependencies: [net_session_dep, proto_dep, cmocka_dep]), suite: 'unit', timeout: 60)
endforeach
channel_world_lib = static_library('channel_world', 'channel_world.c', dependencies: [net_session_dep, cmocka_dep])
foreach name : ['channel_packets', 'channel_handshakes', 'channel_permissive', 'session_directory']
  test('net_' + name, executable('test_net_' + name, 'test_' + name + '.c', link_with: channel_world_lib,
    dependencies: [net_session_dep, proto_dep, cmocka_dep]), suite: 'unit', timeout: 60)
endforeach
foreach name : ['frames', 'config', 'probe', 'links', 'queues', 'segments', 'neighbors', 'recovery', 'sources']
  test('net_' + name, executable('test_net_' + name, 'test_' + name + '.c',
    dependencies: [net_dep, proto_dep, cmocka_dep]), suite: 'unit', timeout: 60)
endforeach
test('port_report', executable('test_port_report', 'test_port_report.c', '../../../dataplane/port/port_report.c',
  '../../../lib/security/report.c', '../../../lib/security/revocations.c',
  dependencies: [proto_dep, sodium_dep, gnutls_dep, threads_dep, cmocka_dep]), suite: 'unit', timeout: 120)
