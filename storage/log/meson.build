storage_sources += files(
  'changes.c',
  'memtable.c',
  'redo.c',
  'write_buffer.c',
  'write_buffer_read.c',
)
