cluster_sources += files(
  'moment_life.c',
  'moment_record.c',
  'read_past.c',
  'sweep.c',
  'sweep_objects.c',
)
