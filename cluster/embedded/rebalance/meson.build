cluster_sources += files(
  'rebalance.c',
  'strays.c',
  'resize.c',
)
