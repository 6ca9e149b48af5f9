# The tools for bare metal, on made-up trees of /sys and /proc.
python = find_program('python3')
deploy_environment = {'BUILD': meson.project_build_root(), 'PYTHONDONTWRITEBYTECODE': '1'}
foreach name : ['certificates', 'hugepages', 'nic', 'preflight', 'setup', 'units']
  test('deploy-' + name, python, args: files('test_' + name + '.py'), suite: 'unit', timeout: 180, env: deploy_environment,
    depends: [maroon_node, maroon_gateway, maroon_reader, maroonctl_exe, hugepages_tool, get_variable('maroon_sink', [])])
endforeach
test('deploy-maintainer_scripts', python, args: files('test_maintainer_scripts.py'), suite: 'unit', timeout: 180, env: deploy_environment)
test('deploy-etcd_repair', python, args: files('test_etcd_repair.py'), suite: ['deploy', 'long'], timeout: 1200, env: deploy_environment,
  depends: [maroon_node, maroon_gateway, maroon_reader, maroonctl_exe])
# The README's first command where nothing is installed. It may compile with this machine's ccache.
ccache = find_program('ccache', required: false)
ccache_directory = ccache.found() ? run_command(ccache, '--get-config', 'cache_dir', check: false).stdout().strip() : ''
test('fresh_root', find_program('bash'), args: files('fresh_root.sh'), suite: ['deploy', 'long'], timeout: 2400,
  env: ccache_directory != '' and fs.is_dir(ccache_directory) ? {'CCACHE_DIR': ccache_directory} : {})
# npm and others set NODE to something else.
test('deploy-make', find_program('sh'), suite: 'unit', env: ['NODE=/bin/echo', 'GATEWAY=/bin/echo', 'MAKEFLAGS='],
  args: ['-c', 'make -C "$1" -n run-local run-gateway | grep -c "exec .*/maroon-[ng]" | grep -qx 2', 'sh', meson.project_source_root()])
test('version', python, args: [files('test_version.py'), meson.project_version(), maroon_node, maroon_gateway, maroonctl_exe], suite: 'unit')
test('monitoring-coverage', python, args: files('monitoring_rules.py'), suite: 'unit')
test('monitoring-rules', python, args: [files('monitoring_rules.py'), '--promtool'], suite: ['deploy', 'long'], timeout: 180)
test('address_limit', find_program('sh'), args: [files('address_limit.sh'), maroon_node], suite: 'deploy', timeout: 120)
