plugin_sources = files('access.c', 'c_files.c', 'cron.c', 'expand.c', 'proto2.c', 'rejected.c', 'report.c', 'reserved.c', 'unreadable.c',
  'header.c', 'main.c', 'main_source.c', 'names.c', 'routes.c', 'rows.c', 'waits.c') + [schema_proto[1]]

plugin_sources += files('rust_comments.c', 'rust_fields.c', 'rust_files.c', 'rust_names.c',
  'rust_services.c', 'rust_tables.c', 'rust_types.c')
# The Rust SDK; rust_files.c has the same list.
foreach name : ['call', 'caller', 'flat', 'heap', 'mod', 'status', 'sys', 'table', 'task', 'test', 'test_image', 'test_line', 'time', 'value']
  plugin_sources += custom_target('rust_sdk_' + name, input: '../rust' / name + '.rs', output: 'rust_sdk_' + name + '.c', capture: true,
    command: [import('python').find_installation('python3'), files('../../lib/common/embed.py'), 'rust_sdk_' + name, '@INPUT@'])
endforeach
plugin_sources += files('ts_files.c', 'ts_layout.c', 'ts_names.c', 'ts_services.c', 'ts_tables.c',
  'ts_types.c')
plugin_sources += custom_target('ts_sdk', output: 'ts_sdk.c', depfile: 'ts_sdk.d',
  command: [import('python').find_installation('python3'), files('../typescript/embed_runtime.py'), '@OUTPUT@', '@DEPFILE@'])
