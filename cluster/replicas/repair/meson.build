cluster_sources += files(
  'chunk.c',
  'compare_range.c',
  'lost_directories.c',
  'repair.c',
  'scrub.c',
)
