cluster_sources += files(
  'evict.c',
  'idle.c',
  'lag.c',
  'liveness.c',
  'partial_starts.c',
  'peer.c',
  'pending_work.c',
  'rpc.c',
  'view.c',
)
