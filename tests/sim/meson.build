sim_sources = files('command_line.c', 'sim.c', 'sim_act.c', 'sim_arbiter.c', 'sim_calls.c', 'sim_calls_outside.c', 'sim_check.c', 'sim_check_end.c', 'sim_config.c', 'sim_directed.c', 'sim_faults.c', 'sim_gateway.c', 'sim_gateway_core.c',
  'sim_journal.c', 'sim_level.c', 'sim_main.c', 'sim_map.c', 'sim_network.c', 'sim_node.c', 'sim_orders.c', 'sim_reads.c', 'sim_replay.c', 'sim_runtime.c', 'sim_stretch.c', 'sim_time.c', 'sim_trace.c')
# Who hands out a journal, and who takes it, as in the programs; sim_stretch.c stands in for the files between them.
stretch_sources = files('../../controlplane/dump/dump_bytes.c', '../../controlplane/dump/dump_journal.c', '../../dataplane/stages/learn_take.c',
  '../../dataplane/stages/trail_record.c')
# Durable methods, whose waits are structs: sim_calls_app.c.
calls = custom_target('calls_maroon', input: 'calls.proto', output: ['calls.h', 'calls_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../include/maroon/options.proto', command: legacy_1_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
# Their next version: the same, with indexes.
calls_next_proto = custom_target('calls_next_proto', input: 'calls.proto', output: 'calls_next.proto', capture: true,
  command: ['sed', 's/key: "id"/& index {name: "by_value" fields: ["value"]}/; s/key: "what"/& index {name: "by_time" fields: ["time_us"]}/', '@INPUT@'])
calls_next = custom_target('calls_next_maroon', input: calls_next_proto, output: ['calls_next.h', 'calls_next_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../include/maroon/options.proto', command: legacy_1_out + ['-I@OUTDIR@', '@INPUT@'])
calls_next_lib = static_library('sim_calls_next', calls_next, c_args: '-Dmrn_module=sim_calls_next_module', include_directories: root_inc)
calls_lib = static_library('sim_calls', 'sim_calls_app.c', calls, c_args: '-Dmrn_module=sim_calls_module', include_directories: root_inc,
  link_with: calls_next_lib)
# Rows that expire: sim_expiry.h.
leases = custom_target('leases_maroon', input: 'leases.proto', output: ['leases.h', 'leases_main.c'], depends: protoc_gen_maroon,
  depend_files: '../../include/maroon/options.proto', command: legacy_2_out + ['-I@CURRENT_SOURCE_DIR@', '@INPUT@'])
calls_lib = [calls_lib, static_library('sim_leases', 'sim_expiry_app.c', leases, c_args: '-Dmrn_module=sim_leases_module', include_directories: root_inc)]
sim_sources += files('sim_expiry.c')
# Membership changes: sim_members.h.
sim_sources += files('sim_members.c', 'sim_members_check.c', 'sim_members_directed.c')
# Leaders that cannot do their job: sim_health.h.
sim_sources += files('sim_health.c')
# Connections of the client library: sim_clients.h.
sim_sources += files('sim_clients.c')
# Callers and access rules: sim_callers.h.
calls_lib += vault_lib
sim_sources += files('sim_callers.c')
# Values without a bound: sim_blobs.h.
sim_sources += files('sim_blobs.c')
foreach version : [['first', '/second$/d'], ['second', '']]
  name = 'notes_' + version[0]
  notes_proto = custom_target(name + '_proto', input: 'notes.proto', output: name + '.proto', capture: true, command: ['sed', version[1] + ';', '@INPUT@'])
  notes_set = custom_target(name + '_set', input: notes_proto, output: name + '.set', depend_files: '../../include/maroon/options.proto',
    command: [protoc, '--descriptor_set_out=@OUTPUT@', '-I' + meson.project_source_root() / 'include', '-I@OUTDIR@', '@INPUT@'])
  sim_sources += custom_target(name, input: notes_set, output: name + '.c', capture: true, command: [embed_py, name, '@INPUT@'])
endforeach
# The real storage on a simulated disk: storage/storage.h. Its writer.c takes the place of the journal's.
sim_sources += files('storage/damage.c', 'storage/disasters.c', 'storage/disk.c', 'storage/faults.c', 'storage/files.c', 'storage/inventory.c', 'storage/snapshots.c',
  'storage/storage.c', 'storage/threads.c', 'storage/writer.c', '../../controlplane/catchup/salvage_read.c', '../../dataplane/stages/bodies.c',
  '../../dataplane/stages/snapshot_plan.c', '../../dataplane/stages/snapshots.c', '../../dataplane/stages/snapshots_load.c',
  '../../dataplane/stages/storage.c', '../../dataplane/stages/storage_start.c') + journal_sources
sim_wraps = []
foreach name : ['access', 'clock_gettime', 'close', 'closedir', 'dirfd', 'eventfd', 'fallocate64', 'fdatasync', 'fdopendir', 'flock', 'fstat64',
    'fstatat64', 'fsync', 'journal_follow', 'journal_open', 'mkdir', 'mrn_log_line', 'open64', 'openat64', 'opendir', 'poll', 'posix_fadvise64', 'pread64',
    'pthread_create', 'pthread_join', 'pthread_setname_np', 'pwrite64', 'read', 'readdir64', 'rename', 'renameat', 'sem_clockwait', 'sem_post', 'stat64',
    'unlink', 'unlinkat', 'write']
  sim_wraps += '-Wl,--wrap=' + name
endforeach
sim_storage_dep = declare_dependency(dependencies: [uring_dep, common_dep], link_args: sim_wraps)
# A failure names the commit that it was found with.
sim_commit = vcs_tag(command: ['git', 'describe', '--always', '--dirty'], input: 'sim_commit.h.in', output: 'sim_commit.h',
  fallback: 'unknown')
sim = executable('sim', sim_sources, stretch_sources, sim_commit, include_directories: root_inc, link_with: calls_lib,
  dependencies: [runtime_dep, tasks_proto_dep, replica_dep, replay_plan_dep, gateway_core_dep, proto_dep, sim_storage_dep])

# The same with planted bugs (lib/common/mutant.h), one of which --mutant chooses.
executable('sim-mutant', sim_sources, stretch_sources, sim_commit, replica_sources, gateway_core_sources, tasks_sources, blobs_sources, callers_sources,
  include_directories: [root_inc, runtime_inc], build_by_default: false,
  c_args: ['-DMAROON_MUTANTS', '-Wno-maybe-uninitialized'], link_with: calls_lib, dependencies: [runtime_dep, tasks_proto_dep, replay_plan_dep, gateway_core_dep, proto_dep, sim_storage_dep])

test('sim_short', sim, suite: 'sim', timeout: 400, args: ['--seeds', '100', '--seed-base', '5001', '--mixed', '--jobs', '1'])
# Poisoning the large buffers of each start would take most of the time.
test('sim_storage', sim, suite: 'sim', timeout: 400, env: {'MALLOC_PERTURB_': '0'}, args: ['--seeds', '300', '--seed-base', '12000000001', '--jobs', '1'])
# The seeds that have failed.
test('sim_seeds', sim, suite: 'sim', timeout: 400, args: ['--seeds', '1', '--jobs', '1', '--first', files('seeds.txt')])
test('sim', sim, suite: ['sim', 'long'], timeout: 800,
  args: ['--seeds', '600', '--mixed', '--all-faults', '--jobs', '2', '--first', files('seeds.txt')])
# `make sim-mutants` tries all planted bugs. This test keeps that program and its script working.
# It builds the program itself, because meson would add a test's dependencies to every build.
test('sim_mutants', find_program('sh'), suite: ['sim', 'long'], timeout: 800,
  args: ['-c', 'flock "$BUILD" ninja -C "$BUILD" --quiet tests/sim/sim-mutant && exec sh "$0" gap_cuts commit_unnoted', files('mutants.sh')],
  env: {'BUILD': meson.project_build_root(), 'SEEDS_EACH': '10', 'JOBS': '1'})

# Encrypted channels. tests/model and tests/fuzz drive the same world.
channel_world_sources = files('channels/check.c', 'channels/forge.c', 'channels/stub_tls.c', 'channels/world.c')
channel_world_dep = declare_dependency(dependencies: net_session_dep,
  link_with: static_library('channel_world', channel_world_sources, dependencies: net_session_dep))
sim_channels_sources = files('channels/attacker.c', 'channels/faults.c', 'channels/main.c', 'command_line.c')
sim_channels = executable('sim-channels', sim_channels_sources, dependencies: channel_world_dep)
executable('sim-channels-mutant', sim_channels_sources, channel_world_sources, net_session_sources, c_args: '-DMAROON_MUTANTS',
  dependencies: [proto_dep, packet_cipher_dep], build_by_default: false)
test('sim_channels', sim_channels, suite: 'sim', timeout: 400, args: ['--seeds', '300', '--all-faults'])
# Seeds that have failed.
foreach name, seed : {'rollback_in_handshake': '553000555', 'abandoned_session': '552000969', 'narrow_path': '551000078',
    'abandoned_channel': '771007196', 'reflected_handshake': '771023451'}
  test('sim_channels_' + name, sim_channels, suite: 'sim', timeout: 60, args: ['--seed', seed])
endforeach

subdir('reads')
subdir('watches')
subdir('keys')
