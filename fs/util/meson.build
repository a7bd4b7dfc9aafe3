fs_sources += files(
  'acl.c',
  'build_id.c',
  'copy_message.c',
  'errno_map.c',
  'failure.c',
  'log.c',
  'log_file.c',
  'moment_name.c',
  'printable.c',
  'shell.c',
  'timer.c',
)
