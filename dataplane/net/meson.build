# The net room. DPDK is linked dynamically against the few core libraries it calls; the PMDs of the
# ethdev fabrics are loaded by EAL from its plugin directory.
dpdk_dep = dependency('libdpdk').partial_dependency(compile_args: true, includes: true).as_system('system')
net_dpdk_link = []
foreach name : ['rte_ethdev', 'rte_net', 'rte_mbuf', 'rte_mempool', 'rte_ring', 'rte_eal', 'rte_kvargs',
                'rte_telemetry', 'rte_net_ring']
  net_dpdk_link += cc.find_library(name)
endforeach
# Logging is a library of its own since DPDK 23.11.
net_dpdk_link += cc.find_library('rte_log', required: false)
net_session_sources = files('address.c', 'names.c', 'session.c', 'session_receive.c',
  'session_path.c', 'session_directory.c', 'channel_table.c', 'channel_packet.c', 'channel_handshake.c', 'channel_upkeep.c')
net_session_lib = static_library('net_session', net_session_sources,
  include_directories: root_inc, dependencies: [proto_dep, packet_cipher_dep, dependency('threads')])
net_session_dep = declare_dependency(link_with: net_session_lib, include_directories: root_inc,
  dependencies: [proto_dep, packet_cipher_dep])
net_lib = static_library('net', ['plan.c', 'mtu.c', 'net.c', 'eal.c', 'embedded.c', 'buffers.c', 'threads.c', 'inbox.c', 'socket_buffers.c', 'sources.c', 'udp.c', 'links.c', 'pool.c', 'pool_poison.c', 'ports.c', 'device.c', 'ethdev.c', 'arp.c', 'neighbors.c', 'queues.c', 'backlog.c', 'recovery.c', 'bursts.c', 'carrier.c', 'losses.c', 'lcores.c', 'turns.c', 'probe.c', 'trial.c', 'telemetry.c'],
  include_directories: root_inc, dependencies: [common_dep, proto_dep, dpdk_dep])
net_dep = declare_dependency(link_with: net_lib, include_directories: root_inc,
  dependencies: [net_session_dep, common_dep, proto_dep, dpdk_dep] + net_dpdk_link)
net_config_lib = static_library('net_config', 'from_config.c', 'name_log.c', 'link_log.c', include_directories: root_inc,
  dependencies: [common_dep, config_dep, net_dep])
net_config_dep = declare_dependency(link_with: net_config_lib, dependencies: [common_dep, config_dep, net_dep])
