cluster_sources += files(
  'read.c',
  'snapshot_record.c',
  'snapshots.c',
  'sweep.c',
  'sweep_objects.c',
)
