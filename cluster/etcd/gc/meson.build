etcd_host_sources += files(
  'collector.c',
  'disposal.c',
  'ownership.c',
  'scan.c',
  'space.c',
  'tombstones.c',
)
