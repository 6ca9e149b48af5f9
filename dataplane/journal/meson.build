uring_dep = dependency('liburing', include_type: 'system')
journal_sources = files( # without the writer, which the simulator replaces
  'journal.c', 'journal_dir.c', 'journal_follow.c', 'journal_format.c', 'journal_holes.c', 'journal_keeper.c', 'journal_open.c', 'journal_recover.c',
  'journal_promise.c', 'journal_scan.c', 'journal_scrub.c', 'journal_walk.c')
journal_lib = static_library('journal', journal_sources, 'journal_writer.c',
  include_directories: root_inc,
  dependencies: [proto_dep, uring_dep, dependency('threads')])
journal_dep = declare_dependency(link_with: journal_lib, include_directories: root_inc,
  dependencies: [proto_dep, uring_dep, dependency('threads')])
