gateway_server_sources += files('auth.c')
