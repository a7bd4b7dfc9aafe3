fs_sources += files(
  'counters.c',
  'hot_keys.c',
  'latency.c',
  'prometheus.c',
  'sampler.c',
)
program_sources += files(
  'http.c',
)
