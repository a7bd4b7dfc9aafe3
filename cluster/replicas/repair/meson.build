cluster_sources += files(
  'chunk.c',
  'compare_range.c',
  'from_memory.c',
  'lost_directories.c',
  'repair.c',
  'scrub.c',
)
