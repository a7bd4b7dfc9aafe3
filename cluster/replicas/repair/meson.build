cluster_sources += files(
  'chunk.c',
  'scrub_range.c',
  'lost_directories.c',
  'repair.c',
  'scrub.c',
)
