cluster_sources += files(
  'node.c',
  'node_serve.c',
)
