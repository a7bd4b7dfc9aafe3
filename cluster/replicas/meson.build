cluster_sources += files(
  'coordinator.c',
  'coordinator_status.c',
  'listeners.c',
  'waiters.c',
)
subdir('gc')
subdir('membership')
subdir('node')
subdir('past')
subdir('protocol')
subdir('rebalance')
subdir('recovery')
subdir('repair')
subdir('replication')
subdir('requests')
subdir('runtime')
