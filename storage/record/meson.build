storage_sources += files(
  'checksum.c',
  'past_key.c',
  'record.c',
  'spans.c',
  'xattrs.c',
)
