cluster_sources += files(
  'evict.c',
  'idle.c',
  'lag.c',
  'liveness.c',
  'node_rpc.c',
  'partial_starts.c',
  'peer.c',
  'pending_work.c',
  'view.c',
)
