foreach name, cases : {'typescript_sdk': 'Sdk', 'typescript_project': 'Project', 'typescript_examples': 'Examples',
                       'typescript_errors': 'Errors'}
  test(name, find_program('python3'), suite: ['sdk', 'long'], timeout: 900, depends: protoc_gen_maroon,
    args: [files('test_typescript.py'), maroonctl_exe, cases], env: {'PYTHONDONTWRITEBYTECODE': '1'})
endforeach
