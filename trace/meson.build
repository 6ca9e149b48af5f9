trace_uses = [common_dep, runtime_dep, transcode_dep]
trace_lib = static_library('trace', 'decoder.c', 'describe.c', 'trace.c', 'values.c', include_directories: root_inc, dependencies: trace_uses)
trace_dep = declare_dependency(link_with: trace_lib, dependencies: trace_uses)
