/* trash_row.h - the etcd keys of a trash entry (storage/record/trash_entry.h).
 *
 * An entry consists of a key in ETCD_TRASH, a key in ETCD_TRASH_TAILS if its inline data is stored
 * separately, and a key in ETCD_HOLDS if it has chunks. These keys are created together, never change,
 * and are deleted together, except that a loss can replace the entry (gc/trash.h).
 *
 * The UNTIL of an entry is one more than the revision of its writer's mirror. It is therefore at most
 * the revision of its commit, and above the revisions of all changes on which that commit depends. The
 * entries of one commit have the same UNTIL, by which a hard link finds its file.
 *
 * Threading: the functions have no shared state and do no I/O.
 */
#pragma once

#include "cluster/etcd/protocol/schema.h"
#include "cluster/etcd/protocol/txn.h"
#include "storage/record/trash_entry.h"

/* The maximum number of operations that create or delete one entry. */
#define ETCD_TRASH_ENTRY_OPS 3

/* Returns the etcd key of the trash entry with the record key `key` and the UNTIL `until`. `table`
 * is ETCD_TRASH or ETCD_TRASH_TAILS. */
EtcdKey etcd_trash_key(const char *table, const char *key, guint64 until);
/* Reverses etcd_trash_key for ETCD_TRASH. Returns the newly allocated record key. */
char *etcd_trash_key_parse(const char *etcd_key, guint64 *out_until);

/* In the following functions, `entry` is a record that is marked as deleted or replaced. It has its
 * original key, and its `seq` holds the entry's UNTIL. */

/* Returns the key in ETCD_HOLDS of an entry that has chunks. */
EtcdKey etcd_hold_key(const QfsRecord *entry);
/* Appends the operations that create an entry. `in_bucket` says where its chunks are. */
void etcd_trash_row_put(GArray *ops, const QfsRecord *entry, gboolean in_bucket);
/* Appends the operations that delete an entry. */
void etcd_trash_row_delete(GArray *ops, const QfsRecord *entry);
/* Like etcd_trash_row_delete, but leaves the key in ETCD_TRASH for the caller to overwrite. */
void etcd_trash_row_delete_data(GArray *ops, const QfsRecord *entry);
/* Decodes a row of ETCD_TRASH and returns a new reference, or NULL if it is corrupt. `tail` and
 * *out_is_whole are as for etcd_record_decode. Both outputs are optional. */
QfsRecord *etcd_trash_row_decode(const EtcdRow *row, GBytes *tail, gboolean *out_is_whole,
                                 gboolean *out_in_bucket);
