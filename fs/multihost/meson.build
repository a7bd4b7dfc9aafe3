fs_sources += files(
  'invalidate.c',
  'path_walk.c',
  'programs.c',
  'relocate.c',
  'rename_race.c',
  'retry.c',
  'validity.c',
)
