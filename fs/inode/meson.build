fs_sources += files(
  'access.c',
  'atime.c',
  'dir_times.c',
  'eviction.c',
  'inode.c',
  'link_count.c',
  'links.c',
  'new_names.c',
  'orphan_copy.c',
  'path.c',
  'setid.c',
  'unlinked.c',
)
