# These have no threads and no I/O but reading files, so the fuzzer and unit tests use them alone.
gateway_auth_pure_sources = files('address.c', 'file.c', 'jwks.c', 'rates.c', 'token.c', 'verdict.c', 'webhook.c')
gateway_server_sources += gateway_auth_pure_sources + files('auth.c', 'cache.c', 'refresh.c')
