etcd_host_sources += files(
  'blobs.c',
  'chunk_map.c',
  'download.c',
  'pins.c',
  'upload.c',
)
