# The scenarios use tests/cluster/lib.
foreach name : ['console_access', 'console_browser', 'console_pitfalls', 'console_search', 'console_tls', 'cookie_sign_in']
  test(name, python, args: files(name + '.py'), suite: ['cluster', 'long'], timeout: 900, env: cluster_environment,
    depends: [maroon_node, maroon_gateway, maroon_reader, maroonctl_exe, protoc_gen_maroon, cluster_programs])
endforeach
foreach language : ['c', 'rust', 'ts']
  test('method_costs_' + language, python, args: [files('method_costs.py'), language], suite: ['cluster', 'long'], timeout: 600,
    env: cluster_environment, depends: [maroon_node, maroon_gateway, maroon_reader, maroonctl_exe, protoc_gen_maroon])
endforeach
