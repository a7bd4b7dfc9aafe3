etcd_io_sources += files(
  'engine_etcd.c',
  'network.c',
  'open_store.c',
)
