etcd_host_sources += files(
  'collector.c',
  'disposal.c',
  'guard.c',
  'ownership.c',
  'scan.c',
  'scrub.c',
  'space.c',
  'tombstones.c',
  'trash.c',
)
