# Suite quick: what needs no build.
test('style', find_program('python3'), suite: ['style', 'quick', 'long'], timeout: 120,
  args: [files('check.py'), meson.project_source_root()], env: {'PYTHONDONTWRITEBYTECODE': '1'})
test('lint_languages', find_program('python3'), suite: ['style', 'long'], timeout: 900, depends: [maroonctl_exe, protoc_gen_maroon],
  args: [files('lint_languages.py'), meson.project_source_root(), meson.project_build_root()], env: {'PYTHONDONTWRITEBYTECODE': '1'})
test('purity', find_program('sh'), suite: ['style', 'quick', 'long'], timeout: 120, args: [files('purity.sh'), meson.project_source_root()])
test('drops', find_program('sh'), suite: ['style', 'quick'], timeout: 20, args: [files('drops.sh'), meson.project_source_root()])
