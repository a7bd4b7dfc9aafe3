options_src = files(
  'option_table.c',
  'options.c',
  'options_etcd.c',
)
fs_sources += options_src + files(
  'mountpoint.c',
  'own_mount.c',
)
program_sources += files(
  'daemonize.c',
  'ephemeral.c',
  'inherited.c',
  'mount_users.c',
  'process_limits.c',
  'remount.c',
  'serve.c',
  'watchdog.c',
)
