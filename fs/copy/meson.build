program_sources += files(
  'channel.c',
  'copy.c',
  'entry.c',
  'links.c',
  'transfer.c',
  'tree.c',
  'workers.c',
)
