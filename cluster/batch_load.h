/* batch_load.h - tells whether keys fit into one BATCH. The rule for BATCH refuses those that do not, and the
 * commands ask beforehand, so that they can divide their work or name the limit.
 *
 * Threading: the functions use only their arguments.
 */
#pragma once

#include "cluster/request.h"

/* The limit that a BATCH would exceed. */
typedef enum {
  QFS_BATCH_FITS,
  QFS_BATCH_VALUE_TOO_LARGE, /* QFS_INLINE_MAX */
  QFS_BATCH_TOO_MANY_KEYS,
  QFS_BATCH_TOO_MANY_BYTES,
  QFS_BATCH_TOO_MANY_DIRECTORIES,
} QfsBatchExcess;

/* What the keys of a BATCH add up to. It begins as {0}. */
typedef struct {
  guint keys;
  guint64 bytes;
  guint n_directories;
  const char *absent[QFS_BATCH_DIRECTORIES_MAX]; /* An absent key in each directory. Borrowed. */
} QfsBatchLoad;

/* Adds a key whose new value has `size` bytes. After an excess, the load must not be used again. */
QfsBatchExcess qfs_batch_load_add(QfsBatchLoad *load, guint64 size);
/* Notes that `key`, which is a key or a path, is absent. The engine must then hold its directory, and perhaps
 * store that directory's times. */
QfsBatchExcess qfs_batch_load_note_absent(QfsBatchLoad *load, const char *key);
