/* label.h - whose replica a file is, and how much it holds, found without opening it as a replica:
 * nothing is locked, recovered or changed.
 *
 * Threading: no connection to the file may be open in this process, as closing it would give back
 * SQLite's locks.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

typedef struct {
  guint32 node;    /* from 1 */
  char store[37];  /* UUID text; empty: not known yet */
  guint64 records; /* no tombstones */
} QfsReplicaLabel;

/* Reads the label of file `name` in `dir`, as it was when its log was last moved into it. FALSE:
 * there is no such file, or it is damaged or no replica. */
gboolean qfs_replica_label(const char *dir, const char *name, QfsReplicaLabel *out_label);

/* qfs_sqlite_replica_schema of the program that made the replica in `dir`, also if its log was
 * never moved into the file. 0: there is none, or it can't be told. */
guint qfs_replica_schema(const char *dir);

G_END_DECLS
