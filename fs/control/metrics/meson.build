fs_sources += files(
  'counters.c',
  'hot_keys.c',
  'operations.c',
  'prometheus.c',
  'sampler.c',
)
program_sources += files(
  'http.c',
)
