program_sources += files(
  'compare.c',
  'copy_file.c',
  'history.c',
  'log.c',
  'restore.c',
  'restore_command.c',
  'rollback.c',
  'snapshot.c',
  'undelete.c',
)
