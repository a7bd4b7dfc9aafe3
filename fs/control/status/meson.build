fs_sources += files(
  'disks.c',
  'etcd.c',
  'etcd_verdict.c',
  'format.c',
  'history.c',
  'setting_effects.c',
  'status.c',
  'verdict.c',
)
