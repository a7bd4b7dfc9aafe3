fs_sources += files(
  'write_back.c',
  'handle.c',
  'overwrite_hold.c',
  'orphans.c',
  'page_cache.c',
  'patches.c',
  'value.c',
)
