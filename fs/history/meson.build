fs_sources += files(
  'files.c',
  'inodes.c',
  'listing.c',
  'routing.c',
  'snapshots.c',
)
