etcd_host_sources += files(
  'chunk_map.c',
  'download.c',
  'pieces.c',
  'pins.c',
  'upload.c',
)
