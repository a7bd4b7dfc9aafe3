etcd_host_sources += files(
  'fairness.c',
  'lock_list.c',
  'lock_queue.c',
  'locks.c',
  'notify.c',
  'programs.c',
  'read_permits.c',
  'visibility.c',
)
