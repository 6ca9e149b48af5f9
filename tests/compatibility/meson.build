# The examples and SDK tests of the previous release.
foreach language : ['c', 'ts', 'rust']
  test('sources_' + language, find_program('python3'), suite: ['sdk', 'long'], timeout: 1800, depends: protoc_gen_maroon,
    args: [files('test_sources.py'), maroonctl_exe, language], env: {'PYTHONDONTWRITEBYTECODE': '1'})
endforeach

# Its tutorials, and its guides that have whole programs.
foreach name : ['first_hour', 'first_workflow', 'typescript_tutorial', 'rust_tutorial', 'client_guide', 'live_changes', 'generated_clients']
  test(name + '_released', python, args: files('../cluster/tutorials' / name + '.py'), suite: ['cluster', 'long'], timeout: 900,
    env: cluster_environment + {'RELEASED_DOCS': '1'}, depends: product_programs)
endforeach
