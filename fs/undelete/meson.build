program_sources += files(
  'make_like.c',
  'restore.c',
)
