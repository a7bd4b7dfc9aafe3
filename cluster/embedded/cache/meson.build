cluster_sources += files(
  'directory_cache.c',
  'path_cache.c',
  'record_cache.c',
)
