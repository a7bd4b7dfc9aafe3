cluster_sources += files(
  'batch.c',
  'create.c',
  'directories.c',
  'expiry.c',
  'files.c',
  'import.c',
  'links.c',
  'remove.c',
  'rename.c',
  'versions.c',
  'write.c',
)
