storage_sources += files(
  'checksum.c',
  'history_key.c',
  'record.c',
  'spans.c',
  'xattrs.c',
)
