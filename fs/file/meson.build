fs_sources += files(
  'handle.c',
  'page_cache.c',
  'patches.c',
  'readers_and_truncation.c',
)
