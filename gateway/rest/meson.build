gateway_rest_table_sources = files('table.c')
gateway_rest_fill_sources = files('fill.c', 'patch.c')
gateway_server_sources += gateway_rest_fill_sources + files('headers.c', 'openapi.c', 'respond.c', 'rest.c')
gateway_server_sources += gateway_rest_table_sources
gateway_learn_sources += gateway_rest_table_sources
gateway_outside_sources += gateway_rest_table_sources
