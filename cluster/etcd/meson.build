# The state machine of a host; the simulator builds it, too.
etcd_host_sources = files(
  'protocol/txn.c',
)
