/* label.h - identifies a database file without opening it as a replica.
 *
 * The label says which node and store a file belongs to and how many records it holds. Reading
 * the label does not lock, recover or change anything.
 *
 * Threading: this process must not have a connection to the file open, because closing another
 * descriptor of the file would release SQLite's locks.
 * Errors: the functions block on file I/O and report failure only through their return values.
 */
#pragma once

#include "storage/os/plain_file.h"

typedef struct {
  guint32 node;    /* Node number, starting at 1. */
  char store[37];  /* UUID of the store as text; empty if not known yet. */
  guint64 records; /* Number of records, excluding tombstones. */
  /* FALSE if the label was read from a corrupt page, which may even be a page of another replica.
   * Such a label is only a hint, and must not be taken to contradict anything. */
  gboolean is_intact;
} QfsReplicaLabel;

/* Reads the node number, store UUID and record count from the database file `name` in `dir`, as
 * of the file's last WAL checkpoint. Returns QFS_ABSENT if the file is missing or its bytes are no
 * replica, and QFS_UNDETERMINED if it cannot be opened or read. *out_label is then unchanged. */
QfsPresence qfs_replica_find_label(const char *dir, const char *name, QfsReplicaLabel *out_label);
/* The same, for a caller that destroys nothing for lack of a label. Returns TRUE if there is one. */
gboolean qfs_replica_label(const char *dir, const char *name, QfsReplicaLabel *out_label);

/* Returns the schema version of the replica in `dir`, even if its WAL was never checkpointed.
 * Returns 0 if there is no replica or the version cannot be determined. */
guint qfs_replica_schema(const char *dir);
