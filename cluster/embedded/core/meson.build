cluster_sources += files(
  'core.c',
  'waiters.c',
)
