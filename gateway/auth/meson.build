# These need no server, so the fuzzer and the unit test use them alone.
gateway_auth_check_sources = files('address.c', 'cache.c', 'file.c', 'jwks.c', 'rates.c', 'token.c', 'verdict.c', 'webhook.c')
gateway_server_sources += gateway_auth_check_sources + files('auth.c', 'refresh.c', 'rules.c')
