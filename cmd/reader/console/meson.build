reader_sources += files('advice.c', 'files.c', 'method_history.c', 'proxy.c', 'relay.c', 'sessions.c')
reader_sources += custom_target('console_files', output: 'console_files.c', depfile: 'console_files.d',
  command: [embed_py, 'console_files', meson.current_source_dir() / 'web', '@OUTPUT@', '@DEPFILE@', '.css', '.html', '.js', '.svg'])
