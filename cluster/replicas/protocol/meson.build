cluster_sources += files(
  'env.c',
  'link_faults.c',
  'message.c',
  'placement.c',
  'digest.c',
)
