# The last two releases.
foreach commit : ['4dc02d02', '408f406c']
  foreach language : ['c', 'ts', 'rust']
    test('sources_' + commit + '_' + language, find_program('python3'), suite: ['sdk', 'long'], timeout: 1800, depends: protoc_gen_maroon,
      args: [files('test_sources.py'), maroonctl_exe, commit, language], env: {'PYTHONDONTWRITEBYTECODE': '1'})
  endforeach
endforeach
