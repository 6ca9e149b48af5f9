gateway_server_sources += files('events.c', 'query.c', 'request.c', 'watch.c')
