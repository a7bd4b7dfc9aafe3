program_sources += files(
  'debounce.c',
  'process_group.c',
  'watched_path.c',
  'watching.c',
)
