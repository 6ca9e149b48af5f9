reader_sources += files('files.c', 'proxy.c', 'relay.c', 'sessions.c')
reader_sources += custom_target('console_files', output: 'console_files.c', depfile: 'console_files.d',
  command: [import('python').find_installation('python3'), files('embed_web.py'), meson.current_source_dir() / 'web', '@OUTPUT@', '@DEPFILE@'])
