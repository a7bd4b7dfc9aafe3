cluster_sources += files(
  'rebalance.c',
  'remove_strays.c',
  'resize.c',
)
