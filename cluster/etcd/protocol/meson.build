etcd_host_sources += files(
  'codec.c',
  'future.c',
  'owner.c',
  'schema.c',
  'txn.c',
)
