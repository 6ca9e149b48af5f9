# A room of its own: gateways call outside services with it, too.
curl_dep = dependency('libcurl', include_type: 'system')
http_client_lib = static_library('http_client', 'http_client.c', 'http_handle.c', 'otlp.c', 'otlp_resource.c', include_directories: root_inc, dependencies: [common_dep, curl_dep])
http_client_dep = declare_dependency(link_with: http_client_lib, include_directories: root_inc, dependencies: [common_dep, curl_dep])
