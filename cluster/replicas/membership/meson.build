cluster_sources += files(
  'evict.c',
  'lag.c',
  'liveness.c',
  'partial_starts.c',
  'pending_work.c',
  'rpc.c',
  'view.c',
)
