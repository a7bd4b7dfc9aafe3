cluster_sources += files(
  'coordinator.c',
  'coordinator_status.c',
)
subdir('cache')
subdir('core')
subdir('gc')
subdir('history')
subdir('membership')
subdir('node')
subdir('protocol')
subdir('reads')
subdir('rebalance')
subdir('recovery')
subdir('repair')
subdir('replication')
subdir('requests')
subdir('runtime')
