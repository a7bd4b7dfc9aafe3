cluster_sources += files(
  'compare_range.c',
  'lost_directories.c',
  'repair.c',
  'repair_chunk.c',
  'repair_from_memory.c',
  'scrub.c',
)
