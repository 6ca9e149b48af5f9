sodium_dep = dependency('libsodium')
proto_lib = static_library('proto', ['wire.c', 'wire_epoch.c', 'wire_members.c', 'wire_lineage.c', 'wire_hash.c', 'wire_digest.c', 'wire_siphash_many.c', 'wire_level.c', 'wire_settings.c', 'wire_record.c', 'wire_blake2b.c', 'wire_blake2b_four.c', 'wire_blake2b_many.c', 'peer_identity.c', 'caller.c', 'caller_denial.c', 'error.c', 'legacy.c', 'reasons.c'],
  include_directories: root_inc, dependencies: sodium_dep)
proto_dep = declare_dependency(link_with: proto_lib, include_directories: root_inc, dependencies: sodium_dep)

# maroon.v1.Tasks as C, for gateway and maroonctl: "proto/tasks.pb-c.h". Without its limits, which are options that protobuf-c
# has no code for.
protobuf_c_dep = dependency('libprotobuf-c', include_type: 'system')
protoc_c = find_program('protoc-c')
tasks_plain = custom_target('tasks_plain', input: 'tasks.proto', output: 'tasks.proto', capture: true,
  command: ['sed', '-e', '/^import "maroon/d', '-e', 's/ [[](maroon[^]]*]//', '@INPUT@'])
tasks_proto = custom_target('tasks_proto', input: tasks_plain, output: ['tasks.pb-c.c', 'tasks.pb-c.h'],
  command: [protoc_c, '--c_out=@OUTDIR@', '--proto_path=@OUTDIR@', '@INPUT@'])
tasks_proto_lib = static_library('tasks_proto', tasks_proto, c_args: '-w', dependencies: protobuf_c_dep)
tasks_proto_dep = declare_dependency(link_with: tasks_proto_lib, sources: tasks_proto[1], include_directories: root_inc,
  dependencies: protobuf_c_dep)

# Apart from proto, so that only programs with sessions depend on intel-ipsec-mb.
ipsec_mb_dep = cc.find_library('IPSec_MB', has_headers: 'intel-ipsec-mb.h', required: get_option('ipsec_mb'))
packet_cipher_args = ipsec_mb_dep.found() ? ['-DMAROON_IPSEC_MB'] : []
packet_cipher_deps = [sodium_dep, ipsec_mb_dep, dependency('threads')]
packet_cipher_dep = declare_dependency(include_directories: root_inc, dependencies: packet_cipher_deps,
  link_with: static_library('packet_cipher', 'packet_cipher.c', c_args: packet_cipher_args, include_directories: root_inc,
    dependencies: packet_cipher_deps))
