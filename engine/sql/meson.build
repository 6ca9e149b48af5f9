sqlite_dep = dependency('sqlite3', version: '>=3.38', include_type: 'system')
sql_lib = static_library('sql', 'catalog.c', 'comparisons.c', 'describe.c', 'json_integers.c', 'lookup.c', 'output.c', 'params.c',
  'pushdown.c', 'query.c', 'row_json.c', 'rows_table.c', 'system_tables.c', 'tokens.c', 'types.c',
  include_directories: root_inc, dependencies: [common_dep, runtime_dep, transcode_dep, sqlite_dep])
sql_dep = declare_dependency(link_with: sql_lib, include_directories: root_inc, dependencies: [common_dep, runtime_dep, transcode_dep, sqlite_dep])
