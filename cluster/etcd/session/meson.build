etcd_host_sources += files(
  'cache.c',
  'commit.c',
  'deadlines.c',
  'memory_copy.c',
  'mirror.c',
  'numbers.c',
  'session.c',
  'settings.c',
  'store_clock.c',
)
