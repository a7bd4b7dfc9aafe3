cluster_sources += files(
  'handlers.c',
  'node.c',
)
