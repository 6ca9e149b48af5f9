replica_follower = static_library('replica_follower', 'follower.c', dependencies: [replica_dep, cmocka_dep])
test('replica_election_timeout', executable('test_election_timeout', 'test_election_timeout.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit')
test('replica_retired', executable('test_retired', 'test_retired.c', 'bench.c', dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('replica_fetch', executable('test_fetch', 'test_fetch.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('replica_take', executable('test_take', 'test_take.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('replica_lead', executable('test_lead', 'test_lead.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('replica_health', executable('test_health', 'test_health.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('replica_room', executable('test_room', 'test_room.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('replica_journal', executable('test_replica_journal', 'test_journal.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit')
test('replica_clock', executable('test_clock', 'test_clock.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('replica_over', executable('test_over', 'test_over.c', 'bench.c', dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('replica_due', executable('test_due', 'test_due.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('replica_pass', executable('test_pass', 'test_pass.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
test('replica_run', executable('test_run', 'test_run.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 120)
test('replica_quorum', executable('test_quorum', 'test_quorum.c', link_with: replica_follower, dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit')
test('replica_members', executable('test_replica_members', 'test_members.c', dependencies: [replica_dep, cmocka_dep]),
  suite: 'unit', timeout: 60)
