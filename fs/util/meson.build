fs_sources += files(
  'acl.c',
  'build_id.c',
  'copy_message.c',
  'errno_map.c',
  'failure.c',
  'log.c',
  'log_file.c',
  'printable.c',
  'shell.c',
  'snapshot_name.c',
  'suggest.c',
  'timer.c',
)
