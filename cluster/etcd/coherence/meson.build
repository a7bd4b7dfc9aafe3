etcd_host_sources += files(
  'brief_lease.c',
  'fairness.c',
  'lock_list.c',
  'lock_queue.c',
  'locks.c',
  'notify.c',
  'programs.c',
  'read_leases.c',
  'visibility.c',
)
