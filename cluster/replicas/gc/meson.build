cluster_sources += files(
  'chunks.c',
  'tombstones.c',
)
