storage_sources += files(
  'changes.c',
  'memtable.c',
  'redo.c',
  'shrink.c',
  'write_buffer.c',
  'write_buffer_read.c',
)
