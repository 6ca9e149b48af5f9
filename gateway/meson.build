gateway_watch_core_sources = files('core/gateway_reads.c', 'core/read_pull.c', 'core/gateway_watches.c', 'core/watch_index.c')
gateway_core_sources = files('core/gateway_core.c', 'core/core_ranges.c', 'core/core_release.c', 'core/core_results.c', 'core/core_members.c',
  'core/core_deferral.c')
gateway_core_lib = static_library('gateway_core', gateway_core_sources, 'core/gateway_directory.c', gateway_watch_core_sources, 'core/gateway_tasks.c', 'core/task_state.c', include_directories: root_inc, dependencies: proto_dep)
gateway_core_dep = declare_dependency(link_with: gateway_core_lib, include_directories: root_inc, dependencies: proto_dep)
gateway_schedule_sources = files('schedule/fair_queue.c', 'schedule/pacer.c')
gateway_lib = static_library('maroon_gateway', 'call_pool.c', 'client.c', 'client_calls.c', 'client_cluster.c', 'client_limits.c', 'client_members.c', 'client_parts.c', 'client_reads.c', 'client_schedule.c', 'client_tasks.c', 'client_watch.c', gateway_schedule_sources, include_directories: root_inc,
  dependencies: [gateway_core_dep, port_dep, sodium_dep])
gateway_dep = declare_dependency(link_with: gateway_lib, include_directories: root_inc,
  dependencies: [gateway_core_dep, port_dep, sodium_dep, dependency('threads')])
microhttpd_dep = dependency('libmicrohttpd', include_type: 'system')
# A request takes twenty small blocks, and glibc's allocator a twentieth of its time for them. Sanitizers bring their own.
allocator_dep = declare_dependency()
if get_option('b_sanitize') == 'none' and cc.find_library('mimalloc', required: false).found()
  # Optimized across files, a program does not seem to need it.
  allocator_dep = declare_dependency(link_args: '-Wl,--push-state,--no-as-needed,-lmimalloc,--pop-state')
endif
nghttp2_dep = dependency('libnghttp2', include_type: 'system')
zlib_dep = dependency('zlib', include_type: 'system')
cjose_dep = dependency('cjose', include_type: 'system')
wslay_dep = cc.find_library('wslay', has_headers: 'wslay/wslay.h')
md_dep = dependency('libmd', include_type: 'system')
gateway_text_sources = files('server/origins.c')
gateway_transport_sources = files('server/buffers.c', 'server/shares.c', 'server/tls_hello.c')
gateway_server_sources = gateway_text_sources + gateway_transport_sources + files(
  'server/accept.c',
  'server/answers.c',
  'server/body.c',
  'server/calls.c',
  'server/connections.c',
  'server/cookies.c',
  'server/facts.c',
  'server/failures.c',
  'server/fields.c',
  'server/head.c',
  'server/http1.c',
  'server/http1_parser.c',
  'server/http1_response.c',
  'server/http2.c',
  'server/http2_streams.c',
  'server/import.c',
  'server/learn.c',
  'server/limits.c',
  'server/link.c',
  'server/listen.c',
  'server/loop.c',
  'server/main.c',
  'server/members.c',
  'server/monitor.c',
  'server/protocols.c',
  'server/reads.c',
  'server/requests.c',
  'server/response.c',
  'server/results.c',
  'server/route_actions.c',
  'server/routes.c',
  'server/services.c',
  'server/tasks.c',
  'server/telemetry.c',
  'server/tls.c',
  'server/tracing.c',
  'server/waits.c',
)
gateway_learn_sources = files('server/learn.c', 'server/catalog.c')
gateway_outside_text_sources = files('ini/ini.c', 'outside/outcome.c', 'outside/pace.c', 'outside/services.c')
gateway_outside_rest_sources = files('outside/form.c', 'outside/rest_request.c', 'outside/rest_response.c')
gateway_outside_sources = gateway_outside_text_sources + gateway_outside_rest_sources + files('outside/oauth.c', 'outside/requests.c', 'outside/attempts.c', 'outside/claims.c', 'outside/destinations.c', 'outside/leases.c', 'outside/messages.c', 'outside/reports.c', 'outside/route_calls.c', 'outside/nodes.c', 'outside/offers.c', 'outside/outside.c', 'server/catalog.c')
gateway_server_sources += gateway_outside_sources
subdir('auth')
subdir('rest')
subdir('grpc')
subdir('watch')
# The client library with its network, for programs of this tree.
gateway_connection_sources = files('connection/await.c', 'connection/connection.c', 'connection/results.c', 'connection/submit.c',
  'connection/watches.c')
gateway_net_lib = static_library('gateway_net', 'net_open.c', gateway_connection_sources, include_directories: root_inc,
  dependencies: [gateway_dep, config_dep, net_config_dep, security_dep])
# stack_mark.h only walks the stack, so it need not share an unwinder with the program. GCC 16's may not be installed at run time.
own_unwinder = '-static-libgcc'
gateway_client_dep = declare_dependency(link_with: gateway_net_lib, link_args: own_unwinder,
  dependencies: [gateway_dep, config_dep, net_config_dep, security_dep])
# libmaroon: the client library for programs outside this tree; only the names of include/maroon leave it.
maroon_lib = shared_library('maroon', 'stub/scratch.c', 'stub/stub.c', include_directories: root_inc, install: true,
  version: meson.project_version(), soversion: '0', link_whole: [gateway_lib, gateway_net_lib],
  # DPDK's threads and DNS lookups can outlive the last connection, so dlclose must not unmap the code.
  link_args: [own_unwinder, '-Wl,-z,nodelete', '-Wl,--version-script,' + meson.current_source_dir() / 'libmaroon.map'],
  link_depends: 'libmaroon.map',
  dependencies: [config_dep, net_config_dep, gateway_dep, schema_dep])
import('pkgconfig').generate(maroon_lib, name: 'maroon', filebase: 'maroon',
  description: 'Client library of maroon, a durable deterministic computer for OLTP work')
install_subdir('../include/maroon', install_dir: get_option('includedir'))
install_subdir('../include/google', install_dir: get_option('includedir'))
