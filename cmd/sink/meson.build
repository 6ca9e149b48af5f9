libpq_dep = dependency('libpq', required: get_option('sink'), include_type: 'system')
if libpq_dep.found()
  maroon_sink = executable('maroon-sink', 'batch.c', 'catalog.c', 'columns.c', 'cursor_row.c', 'database.c', 'feed_client.c',
    'main.c', 'name_check.c', 'names.c', 'options.c', 'session.c', 'status.c', 'values.c',
    c_args: '-DMAROON_VERSION="@0@"'.format(meson.project_version()), implicit_include_directories: false, install: true,
    dependencies: [common_dep, http_client_dep, security_dep, transcode_dep, libpq_dep, dependency('jansson'), dependency('libsodium'),
                   dependency('libmicrohttpd', include_type: 'system')])
endif
