fs_sources += files(
  'engine_requests.c',
  'notify.c',
  'request.c',
  'request_order.c',
  'session.c',
  'transport.c',
  'uring.c',
)
