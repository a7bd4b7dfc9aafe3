etcd_host_sources += files(
  'call.c',
  'change.c',
  'configure.c',
  'get.c',
  'list.c',
  'lock.c',
  'program.c',
  'read.c',
  'stage.c',
  'transaction.c',
  'trash.c',
  'writes.c',
)
