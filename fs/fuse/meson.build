fs_sources += files(
  'engine_requests.c',
  'init_flags.c',
  'notify.c',
  'request.c',
  'session.c',
)
