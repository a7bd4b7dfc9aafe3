fs_sources += files(
  'control.c',
  'control_copy.c',
  'control_faults.c',
  'control_keys.c',
  'control_metrics.c',
  'control_rpc.c',
  'control_status.c',
  'control_verdict.c',
  'counters.c',
  'disks.c',
  'events.c',
  'status_past.c',
  'status_shared.c',
  'status_values.c',
  'verdict_shared.c',
  'watchers.c',
)
program_sources += files('metrics_http.c')
