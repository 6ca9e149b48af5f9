capture_uses = [common_dep, runtime_dep, transcode_dep]
capture_lib = static_library('capture', 'decoder.c', 'describe.c', 'capture.c', 'note.c', 'values.c', include_directories: root_inc, dependencies: capture_uses)
capture_dep = declare_dependency(link_with: capture_lib, dependencies: capture_uses)
