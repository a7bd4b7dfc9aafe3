fs_sources += files(
  'invalidate.c',
  'path_walk.c',
  'relocate.c',
  'retry.c',
  'validity.c',
)
