cluster_sources += files(
  'atomic_batch.c',
  'commit.c',
  'directories.c',
  'moved_chunks.c',
  'op_get.c',
  'op_list.c',
  'op_node.c',
  'op_read.c',
  'op_stage.c',
  'transaction.c',
  'write_chunks.c',
)
