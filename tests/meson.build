foreach room : ['unit', 'net', 'sim', 'model', 'fuzz', 'deploy', 'pci', 'cluster', 'durable', 'console', 'style']
  if fs.exists(room / 'meson.build')
    subdir(room)
  endif
endforeach
