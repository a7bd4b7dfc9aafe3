/* new_directories.h - proves without a read that a name is absent from a new directory.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

typedef struct QfsNewDirectories {
  guint64 first, last; /* Range of consecutive file numbers that this coordinator has allocated. */
  /* Bloom filter of the keys that have changed since `first` was allocated, and of their
   * directories. It is NULL if no file number has been allocated yet. */
  guint8 *changed;
  guint n_set;
} QfsNewDirectories;

/* Notes that a file number has just been allocated. */
void qfs_new_directories_note_number(QfsNewDirectories *dirs, guint64 number);
/* Notes that `key`, which has this hash, may be changing. */
void qfs_new_directories_note_key(QfsNewDirectories *dirs, const char *key, guint64 hash);
/* Returns TRUE if the directory with this number has certainly never had an entry. */
gboolean qfs_new_directories_is_empty(const QfsNewDirectories *dirs, guint64 number);
/* Returns TRUE if the key is in a newly created directory and has certainly never had a row.
 * FALSE means that the key may have a row. */
gboolean qfs_new_directories_lack(const QfsNewDirectories *dirs, const char *key, guint64 hash);
