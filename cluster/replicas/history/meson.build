cluster_sources += files(
  'budget.c',
  'changes.c',
  'read.c',
  'snapshot_record.c',
  'snapshots.c',
  'sweep.c',
  'object_sweep.c',
)
