etcd_host_sources += files(
  'codec.c',
  'future.c',
  'schema.c',
  'txn.c',
)
