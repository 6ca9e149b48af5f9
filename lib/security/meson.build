gnutls_dep = dependency('gnutls', include_type: 'system')
security_deps = [common_dep, config_dep, proto_dep, packet_cipher_dep, gnutls_dep, dependency('libsodium'), dependency('threads')]
security_lib = static_library('security',
  'describe.c',
  'handshaker.c',
  'handshaker_tls.c',
  'gateway_log.c',
  'refusal_log.c',
  'report.c',
  'certificate.c', 'identity.c', 'issuer.c', 'pem.c', 'security.c',
  'revocations.c',
  'summary.c',
  include_directories: root_inc, implicit_include_directories: false, dependencies: security_deps)
security_dep = declare_dependency(link_with: security_lib, include_directories: root_inc, dependencies: security_deps)
