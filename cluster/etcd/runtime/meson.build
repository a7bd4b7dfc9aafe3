etcd_io_sources += files(
  'engine_etcd.c',
  'foreign_keys.c',
  'network.c',
  'open_store.c',
)
