etcd_host_sources += files(
  'collector.c',
  'disposal.c',
  'scan.c',
  'tombstones.c',
)
