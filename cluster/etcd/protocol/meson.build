etcd_host_sources += files(
  'codec.c',
  'format.c',
  'future.c',
  'owner.c',
  'schema.c',
  'txn.c',
)
