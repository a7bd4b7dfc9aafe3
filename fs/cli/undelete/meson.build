program_sources += files(
  'command.c',
  'copy_file.c',
  'restore.c',
)
