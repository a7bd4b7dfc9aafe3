etcd_host_sources += files(
  'announce.c',
  'lock_list.c',
  'locks.c',
  'read_leases.c',
  'turns.c',
  'visibility.c',
)
