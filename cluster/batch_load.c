/* batch_load.c - see batch_load.h. */
#include "cluster/batch_load.h"

QfsBatchExcess qfs_batch_load_add(QfsBatchLoad *load, guint64 size) {
  if (size > QFS_INLINE_MAX)
    return QFS_BATCH_VALUE_TOO_LARGE;
  if (++load->keys > QFS_BATCH_KEYS_MAX)
    return QFS_BATCH_TOO_MANY_KEYS;
  load->bytes += size;
  return load->bytes > QFS_BATCH_BYTES_MAX ? QFS_BATCH_TOO_MANY_BYTES : QFS_BATCH_FITS;
}

QfsBatchExcess qfs_batch_load_note_absent(QfsBatchLoad *load, const char *key) {
  for (guint i = load->n_directories; i-- > 0;)
    if (qfs_keys_are_siblings(load->absent[i], key))
      return QFS_BATCH_FITS;
  if (load->n_directories == QFS_BATCH_DIRECTORIES_MAX)
    return QFS_BATCH_TOO_MANY_DIRECTORIES;
  load->absent[load->n_directories++] = key;
  return QFS_BATCH_FITS;
}
