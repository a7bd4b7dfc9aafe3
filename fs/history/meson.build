fs_sources += files(
  'files.c',
  'handles.c',
  'inodes.c',
  'listing.c',
  'routing.c',
  'snapshots.c',
)
