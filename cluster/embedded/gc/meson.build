cluster_sources += files(
  'chunk_gc.c',
  'tombstone_gc.c',
)
