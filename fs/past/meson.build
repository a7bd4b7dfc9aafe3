fs_sources += files(
  'files.c',
  'listing.c',
  'moments.c',
  'nodes.c',
  'routing.c',
)
