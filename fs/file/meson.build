fs_sources += files(
  'handle.c',
  'lease.c',
  'page_cache.c',
  'patches.c',
)
