foreach room : ['unit', 'net', 'sim', 'model', 'fuzz', 'deploy', 'pci', 'cluster', 'durable', 'compatibility', 'console', 'style']
  if fs.exists(room / 'meson.build')
    subdir(room)
  endif
endforeach
