# What is installed beside the programs: units and config files.
deploy_paths = {
  'bindir': get_option('prefix') / get_option('bindir'),
  'sbindir': get_option('prefix') / get_option('sbindir'),
  'sysconfdir': get_option('prefix') / get_option('sysconfdir'),
}
unit_dir = get_option('systemd_unit_dir')
if unit_dir == ''
  unit_dir = get_option('prefix') / 'lib' / 'systemd' / 'system'
endif
foreach unit : ['maroon-node', 'maroon-gateway', 'maroon-reader', 'maroon-etcd', 'maroon-hugepages', 'maroon-nic@', 'maroon-worker@'] + (libpq_dep.found() ? ['maroon-sink'] : [])
  configure_file(input: 'systemd' / unit + '.service.in', output: unit + '.service', configuration: deploy_paths,
    install_dir: unit_dir)
endforeach
install_data('systemd/maroon.target', install_dir: unit_dir)
install_data('sysctl/30-maroon.conf', install_dir: get_option('prefix') / 'lib' / 'sysctl.d')
install_data('nic/maroon-nic', install_dir: get_option('sbindir'), install_mode: 'rwxr-xr-x')
install_data('systemd/maroon-node.service.d/af_packet.conf', 'systemd/maroon-node.service.d/af_xdp.conf',
  'systemd/maroon-node.service.d/mlx5.conf', 'systemd/maroon-node.service.d/shared-cores.conf',
  'systemd/maroon-node.service.d/pci.conf', 'systemd/README.md',
  install_dir: get_option('datadir') / 'doc' / 'maroon' / 'systemd')
foreach example : ['counter', 'shop', 'orderbook', 'ledger', 'bank', 'reminder', 'messenger', 'transfer', 'tpcc']
  foreach file : ['Makefile', example + '.proto', example + '.c', example + '_test.c']
    install_data('../examples' / example / file, install_dir: get_option('datadir') / 'doc' / 'maroon' / 'examples' / example)
  endforeach
endforeach
install_data('../examples/messenger/README.md', '../examples/messenger/index.html',
  install_dir: get_option('datadir') / 'doc' / 'maroon' / 'examples' / 'messenger')
rust_client_dir = get_option('datadir') / 'maroon' / 'rust-client'
install_subdir('../sdk/rust-client', install_dir: rust_client_dir, strip_directory: true, exclude_directories: ['target'],
  exclude_files: ['Cargo.lock', 'README.md', 'src/time.rs', 'src/value.rs'])
install_data('../sdk/rust/time.rs', '../sdk/rust/value.rs', install_dir: rust_client_dir / 'src') # symbolic links in the checkout
install_data('../examples/ledger/README.md', install_dir: get_option('datadir') / 'doc' / 'maroon' / 'examples' / 'ledger')
install_data('etc/node.conf', 'etc/gateway.conf', 'etc/reader.conf', install_dir: get_option('sysconfdir') / 'maroon')
install_data('docker/worker.Dockerfile', install_dir: get_option('datadir') / 'doc' / 'maroon')
install_data('monitoring/alerts.yml', 'monitoring/dashboard.json', install_dir: get_option('datadir') / 'maroon' / 'monitoring')
if libpq_dep.found()
  install_data('etc/sink.conf', install_dir: get_option('sysconfdir') / 'maroon')
  custom_target('maroon-sink.8', output: 'maroon-sink.8', capture: true, install: true, install_dir: get_option('mandir') / 'man8',
    command: [find_program('man.sh'), 'maroon-sink', '8', 'copies the tables of a maroon cluster to PostgreSQL', maroon_sink])
endif

# Man pages: of the config's table, or of what the tool says of itself.
foreach program : ['maroon-node', 'maroon-gateway', 'maroon-reader']
  custom_target(program + '.8', output: program + '.8', command: [config_docs, program], capture: true, install: true,
    install_dir: get_option('mandir') / 'man8')
endforeach
foreach tool, how : {
  'maroonctl': ['1', 'develop maroon applications and operate clusters', maroonctl_exe, 'help', '--all'],
  'protoc-gen-maroon': ['1', 'makes C of the schema of a maroon application', protoc_gen_maroon],
  'maroon-hugepages': ['8', 'reserves the hugepages a maroon node needs', hugepages_tool],
  'maroon-nic': ['8', 'gives a network port to DPDK, and back', files('nic/maroon-nic')]}
  custom_target(tool + '.' + how[0], output: tool + '.' + how[0], capture: true, install: true,
    install_dir: get_option('mandir') / 'man' + how[0], command: [find_program('man.sh'), tool, how])
endforeach

custom_target('bash-completion', output: 'maroonctl', command: [maroonctl_exe, 'completion', 'bash'], capture: true, install: true,
  install_dir: get_option('datadir') / 'bash-completion' / 'completions')
