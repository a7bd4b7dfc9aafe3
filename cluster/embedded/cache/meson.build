cluster_sources += files(
  'directory_cache.c',
  'record_cache.c',
)
