fs_sources += files(
  'config.c',
  'control.c',
  'copy.c',
  'events.c',
  'faults.c',
  'replica_keys.c',
  'rpc.c',
  'watchers.c',
)
subdir('metrics')
subdir('status')
