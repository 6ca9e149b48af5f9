gateway_fixture = static_library('gateway_fixture', 'fixture.c', dependencies: [gateway_core_dep, cmocka_dep])
foreach name : ['core', 'core_watch', 'core_alone', 'core_system', 'core_results', 'core_callers', 'core_members', 'core_lost', 'core_client',
  'core_deferral']
  test('gateway_' + name, executable('test_gateway_' + name, 'test_' + name + '.c', link_with: gateway_fixture,
    dependencies: [gateway_core_dep, cmocka_dep]), suite: 'unit', timeout: 60)
endforeach
shapes_protos = []
foreach name : ['shapes', 'known', 'presence']
  shapes_protos += custom_target(name + '_proto', input: name + '.proto', output: [name + '.pb-c.c', name + '.pb-c.h'],
    command: [protoc_c, '--c_out=@OUTDIR@', '--proto_path=@CURRENT_SOURCE_DIR@', '@INPUT@'])
endforeach
# What protobuf-c generates is not held to our warnings.
shapes_lib = static_library('shapes', shapes_protos, dependencies: protobuf_c_dep, override_options: ['warning_level=0', 'werror=false'])
shapes_set = custom_target('shapes_set', input: ['shapes.proto', 'presence.proto'], output: 'shapes.pb',
  command: [protoc_c, '--descriptor_set_out=@OUTPUT@', '--include_imports', '--proto_path=@CURRENT_SOURCE_DIR@', '@INPUT@'])
shapes_embedded = custom_target('shapes_set_c', input: shapes_set, output: 'shapes_set.c', capture: true, command: [embed_py, 'shapes_set', '@INPUT@'])
shapes_dep = declare_dependency(link_with: shapes_lib,
  sources: [shapes_embedded, shapes_protos[0][1], shapes_protos[1][1], shapes_protos[2][1]])
foreach name : ['transcode', 'transcode_encoding', 'transcode_fields', 'transcode_known', 'transcode_schema', 'transcode_text', 'descriptors']
  test('gateway_' + name, executable('test_gateway_' + name, 'test_' + name + '.c', include_directories: root_inc,
    dependencies: [shapes_dep, transcode_dep, cmocka_dep]), suite: 'unit', timeout: 60)
endforeach
test('gateway_reads', executable('test_gateway_reads', 'test_reads.c', include_directories: root_inc,
  dependencies: [gateway_core_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('gateway_tasks', executable('test_gateway_tasks', 'test_tasks.c', include_directories: root_inc,
  dependencies: [gateway_core_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('gateway_client', executable('test_gateway_client', 'test_client.c', include_directories: root_inc,
  dependencies: [gateway_client_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('gateway_schedule', executable('test_gateway_schedule', 'test_schedule.c', include_directories: root_inc,
  objects: gateway_lib.extract_objects(gateway_schedule_sources), dependencies: cmocka_dep), suite: 'unit', timeout: 60)
test('gateway_refusals', executable('test_gateway_refusals', 'test_refusals.c', dependencies: [gateway_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('gateway_http_text', executable('test_gateway_http_text', 'test_http_text.c', include_directories: root_inc,
  objects: maroon_gateway.extract_objects(gateway_text_sources), dependencies: [common_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('gateway_auth', executable('test_gateway_auth', 'test_auth.c', include_directories: root_inc,
  objects: maroon_gateway.extract_objects(gateway_auth_check_sources, gateway_outside_text_sources),
  dependencies: [common_dep, proto_dep, schema_dep, cjose_dep, transcode_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('gateway_transport', executable('test_gateway_transport', 'test_transport.c', include_directories: root_inc,
  objects: maroon_gateway.extract_objects(gateway_transport_sources),
  dependencies: [gnutls_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('gateway_learn', executable('test_gateway_learn', 'test_learn.c', include_directories: root_inc,
  objects: maroon_gateway.extract_objects(gateway_learn_sources), dependencies: [common_dep, port_dep, transcode_dep, cmocka_dep]), suite: 'unit', timeout: 60)
foreach name : ['outside_pace', 'outside_table', 'outside_text']
  test('gateway_' + name, executable('test_gateway_' + name, 'test_' + name + '.c', objects: maroon_gateway.extract_objects(gateway_outside_text_sources),
    include_directories: root_inc, dependencies: [common_dep, transcode_dep, cmocka_dep]), suite: 'unit', timeout: 60)
endforeach
outside_rest_set = custom_target('outside_rest_set', input: 'outside_rest.proto', output: 'outside_rest.pb',
  command: [protoc_c, '--descriptor_set_out=@OUTPUT@', '--include_imports', '--proto_path=@CURRENT_SOURCE_DIR@',
            '--proto_path=' + meson.project_source_root() / 'include', '@INPUT@'])
test('gateway_outside_rest', executable('test_gateway_outside_rest', 'test_outside_rest.c',
  custom_target('outside_rest_set_c', input: outside_rest_set, output: 'outside_rest_set.c', capture: true,
                command: [embed_py, 'outside_rest_set', '@INPUT@']),
  objects: maroon_gateway.extract_objects(gateway_outside_rest_sources),
  include_directories: root_inc, dependencies: [common_dep, transcode_dep, cmocka_dep]), suite: 'unit', timeout: 60)
outside_embedded = []
foreach name : ['outside', 'outside_older']
  set = custom_target(name + '_set', input: name + '.proto', output: name + '.pb',
    command: [protoc_c, '--descriptor_set_out=@OUTPUT@', '--include_imports', '--proto_path=@CURRENT_SOURCE_DIR@',
              '--proto_path=' + meson.project_source_root() / 'include', '@INPUT@'])
  outside_embedded += custom_target(name + '_set_c', input: set, output: name + '_set.c', capture: true,
    command: [embed_py, name + '_set', '@INPUT@'])
endforeach
test('gateway_outside', executable('test_gateway_outside', 'test_outside.c', outside_embedded, include_directories: root_inc,
  objects: maroon_gateway.extract_objects(gateway_outside_sources),
  dependencies: [common_dep, http_client_dep, tasks_proto_dep, transcode_dep, cmocka_dep]), suite: 'unit', timeout: 120)

rest_set = custom_target('rest_set', input: 'rest.proto', output: 'rest.pb',
  command: [protoc_c, '--descriptor_set_out=@OUTPUT@', '--include_imports', '--proto_path=@CURRENT_SOURCE_DIR@',
            '--proto_path=' + meson.project_source_root() / 'include', '@INPUT@'])
rest_embedded = custom_target('rest_set_c', input: rest_set, output: 'rest_set.c', capture: true, command: [embed_py, 'rest_set', '@INPUT@'])
test('gateway_rest', executable('test_gateway_rest', 'test_rest.c', rest_embedded,
  objects: maroon_gateway.extract_objects(gateway_rest_table_sources, gateway_rest_fill_sources),
  include_directories: root_inc, dependencies: [common_dep, transcode_dep, cmocka_dep]), suite: 'unit', timeout: 60)
test('client_stub', find_program('python3'), args: [files('stub/test_stub.py'), meson.project_build_root()], suite: 'unit', timeout: 300,
  depends: [maroonctl_exe, protoc_gen_maroon])
