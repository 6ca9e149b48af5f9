foreach name, cases : {'rust_sdk': 'Sdk', 'rust_examples': 'Examples', 'rust_project': 'Project', 'rust_generator': 'Generator'}
  test(name, find_program('python3'), suite: ['sdk', 'long'], timeout: 900, depends: protoc_gen_maroon,
    args: [files('test_rust.py'), maroonctl_exe, cases], env: {'PYTHONDONTWRITEBYTECODE': '1'})
endforeach
test('rust_editions', find_program('python3'), suite: ['sdk', 'long'], timeout: 900, depends: protoc_gen_maroon,
  args: [files('test_editions.py'), maroonctl_exe], env: {'PYTHONDONTWRITEBYTECODE': '1'})
