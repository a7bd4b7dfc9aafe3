storage_sources = files(
  'record/record.c', 'log/changes.c', 'record/spans.c', 'record/checksum.c',
  'record/xattrs.c', 'record/past_key.c',
  'log/write_buffer.c', 'log/write_buffer_read.c', 'log/memtable.c', 'files/side_file.c', 'files/plain_file.c', 'files/lock_file.c', 'files/dying.c', 'log/redo.c', 'sqlite/tables.c', 'sqlite/quarantine.c', 'sqlite/label.c', 'files/file_watch.c', 'sqlite/connection.c', 'sqlite/shm_guard.c', 'sqlite/checkpoint.c', 'sqlite/schema.c', 'sqlite/statements.c',
  'sqlite/row.c', 'replica_tree.c', 'replica_chunk.c', 'sqlite/bad_row.c', 'sqlite/record_store.c', 'sqlite/version_cache.c', 'sqlite/read_cache.c', 'files/chunk_file.c', 'sqlite/chunk.c', 'sqlite/intent.c', 'sqlite/meta.c')
storage_lib = static_library('storage', storage_sources,
  dependencies: [glib_dep, sqlite_dep, xxhash_dep], include_directories: root_inc)
storage_dep = declare_dependency(link_with: storage_lib, include_directories: root_inc,
  dependencies: [glib_dep, sqlite_dep, xxhash_dep])
