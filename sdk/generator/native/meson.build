# A cross build's link to the build machine's generator. protoc takes the plugin's name from that of the file.
protoc_gen_maroon = custom_target('native-generator', input: find_program('protoc-gen-maroon', native: true).full_path(),
  output: 'protoc-gen-maroon', command: ['ln', '-sfr', '@INPUT@', '@OUTPUT@'])
