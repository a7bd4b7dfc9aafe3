cluster_sources += files(
  'hedged_reads.c',
  'read_chunks.c',
  'read_record.c',
)
