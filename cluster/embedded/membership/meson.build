cluster_sources += files(
  'availability.c',
  'damage.c',
  'evict.c',
  'idle.c',
  'lag.c',
  'liveness.c',
  'node_rpc.c',
  'partial_starts.c',
  'peer.c',
  'pending_work.c',
  'undecided.c',
  'view.c',
)
