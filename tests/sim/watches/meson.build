# The watch simulator: world.h. Both versions of its application are linked into one program.
board_libs = []
foreach version : [['1', ''], ['2', 's/max_bytes) = 11/max_bytes) = 29/']]
  name = 'board_' + version[0]
  board_proto = custom_target(name + '_proto', input: 'board.proto', output: name + '.proto', capture: true, command: ['sed', version[1] + ';', '@INPUT@'])
  board = custom_target(name + '_maroon', input: board_proto, output: [name + '.h', name + '_main.c'], depends: protoc_gen_maroon,
    depend_files: '../../../include/maroon/options.proto', command: legacy_2_out + ['-I@OUTDIR@', '@INPUT@'])
  board_libs += static_library(name, 'app.c', board, include_directories: root_inc,
    c_args: ['-DBOARD_VERSION=' + version[0], '-Dmrn_module=board_module_' + version[0], '-Dboard_wake=board_wake_' + version[0],
      '-Dboard_write=board_write_' + version[0], '-Dboard_read=board_read_' + version[0]])
endforeach
sim_watches_sources = files('audit.c', 'cluster.c', 'directed.c', 'gateway.c', 'main.c', '../command_line.c')
sim_watches = executable('sim-watches', sim_watches_sources, link_with: board_libs, dependencies: [runtime_dep, gateway_core_dep])
executable('sim-watches-mutant', sim_watches_sources, watch_sources, gateway_watch_core_sources, c_args: '-DMAROON_MUTANTS',
  link_with: board_libs, dependencies: runtime_dep, build_by_default: false)
test('sim_watches', sim_watches, suite: 'sim', timeout: 400, args: ['--seeds', '40', '--directed', '--all-faults'])
