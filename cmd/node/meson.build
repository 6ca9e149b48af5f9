systemd_dep = dependency('libsystemd', include_type: 'system')
node_notify_sources = files('notify.c', 'start_timeout.c')
node_sources = node_notify_sources + files('main.c', 'admin_look.c', 'child_process.c', 'key_process.c', 'loss_steps.c', 'node.c', 'own_address.c', 'prober.c', 'restart.c')
node_deps = [common_dep, config_dep, version_dep, net_config_dep, stages_dep, preflight_dep, controlplane_dep, restore_dep, systemd_dep]
