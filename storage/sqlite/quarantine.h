/* quarantine.h - a replica that can't be used is quarantined: kept under another name beside the
 * new one, for whoever wants to look into it. An earlier one is given up for it, unless that holds
 * more.
 *
 *   replica.damaged, -wal, -shm   the files; sqlite3 opens them. With a number behind: what stands
 *                                 there can't be replaced
 *   replica.damaged.txt           why, in one line
 *   replica.damaged.2, -wal, ...  an earlier one that holds more records than the one that came
 *                                 after it; .3, ...
 *   replica.new/replica.db        the replica that is about to take its place
 *
 * Threading: no connection to the replica may be open in this process.
 */
#pragma once

#include "storage/replica.h"

G_BEGIN_DECLS

/* Moves the files away. With `meta` a new, empty replica that remembers it takes their place, all
 * or nothing: what the node promised its coordinator must outlive its data. Without: there is none
 * afterwards. */
gboolean qfs_replica_quarantine(const char *dir, const char *reason, const QfsNodeMeta *meta,
                                GError **error);
/* Ends what a set-aside that was interrupted left; at opening. */
void qfs_replica_end_quarantine(const char *dir);
/* FALSE: a directory, a link, a pipe or a device stands in the place of one of the replica's files.
 * Opening it might do anything; FOREIGN. */
gboolean qfs_replica_has_plain_files(const char *dir, GError **error);
/* Renames such a thing, so that a file can be made there. */
gboolean qfs_replica_clear_place(const char *dir, const char *name, GError **error);
gboolean qfs_replica_has_quarantine(const char *dir);
/* Why what lies aside was quarantined, newly allocated; NULL: nothing does. */
char *qfs_replica_quarantine_reason(const char *dir);
/* Deletes all that lies aside. TRUE: there was some. */
gboolean qfs_replica_discard_quarantine(const char *dir);

G_END_DECLS
