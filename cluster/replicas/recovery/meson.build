cluster_sources += files(
  'catchup.c',
  'degraded_start.c',
  'progress.c',
  'recovery.c',
  'recovery_batches.c',
  'recovery_scan.c',
)
