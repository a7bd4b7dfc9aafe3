cluster_sources += files(
  'evict.c',
  'liveness.c',
  'missed.c',
  'partial_starts.c',
  'pending_work.c',
  'rpc.c',
  'view.c',
)
