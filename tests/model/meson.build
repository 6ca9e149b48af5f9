# The large model runs by hand (run.sh). This one takes a second; each bug that it can plant must be found.
model_level = executable('level', 'level.c')
foreach bug : ['', 'blind_write', 'quorum', 'unfenced', 'read_early']
  test('model_level' + (bug == '' ? '' : '_' + bug), model_level, args: bug == '' ? [] : [bug], suite: 'sim', timeout: 60)
endforeach

model_channels = executable('channels', 'channels.c', dependencies: channel_world_dep)
test('model_channels', model_channels, args: '1', suite: 'sim', timeout: 60)
foreach scenario : ['nodes-first', 'nodes-rollback', 'gateway-rekey-server']
  test('model_channels_' + scenario.underscorify(), model_channels, args: ['2', scenario], suite: ['sim', 'long'], timeout: 400)
endforeach
