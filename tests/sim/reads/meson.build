sim_reads_sources = [files('main.c', 'nodes.c', '../command_line.c', '../../../gateway/core/gateway_reads.c', '../../../gateway/core/read_pull.c'),
  read_table_sources]
sim_reads = executable('sim-reads', sim_reads_sources, include_directories: root_inc, dependencies: [proto_dep, common_dep])
executable('sim-reads-mutant', sim_reads_sources, c_args: '-DMAROON_MUTANTS', include_directories: root_inc,
  dependencies: [proto_dep, common_dep], build_by_default: false)
test('sim_reads', sim_reads, suite: 'sim', timeout: 400, args: ['--seeds', '100', '--all-faults'])
