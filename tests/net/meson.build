# The fabrics, each with real ports between real processes.
net_echo = executable('net-echo', 'net_echo.c', include_directories: root_inc, dependencies: [net_dep, proto_dep])
xdp_card = executable('xdp-card', 'xdp_card.c', include_directories: root_inc, dependencies: [net_dep, proto_dep, cmocka_dep],
  export_dynamic: true)
small_buffers = shared_module('small-buffers', 'small_buffers.c', name_prefix: '')
foreach name : ['fabrics', 'af_xdp', 'limits']
  test(name, find_program('python3'), args: files(name + '.py'), suite: ['net', 'long'], is_parallel: false, timeout: 180,
    env: {'BUILD': meson.project_build_root(), 'PYTHONDONTWRITEBYTECODE': '1'}, depends: [net_echo, xdp_card, small_buffers])
endforeach
