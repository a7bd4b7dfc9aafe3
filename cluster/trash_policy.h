/* trash_policy.h - decides which deleted files and replaced values are offered to an engine's trash.
 *
 * Both engines use these functions, so that they keep the same files. Each has its own limits on
 * space. storage/record/trash_entry.h describes the entries.
 *
 * Threading: only one thread at a time may use an object. No function blocks or fails.
 */
#pragma once

#include "cluster/kv.h"

/* Returns TRUE if the `base` of write `i` belongs in the trash as a deleted file. That is a name which
 * is removed or renamed over, or the file of such a name if the name is a hard link. */
gboolean qfs_txn_deletes_file(const QfsTxn *txn, guint i);
/* Likewise for the `n` writes of a transaction that does not skip the trash. */
gboolean qfs_writes_delete_file(const QfsTxnWrite *writes, guint n, guint i);

#define QFS_SERIES_SETS 512
#define QFS_SERIES_WAYS 8

/* The replacements of one key's value since their last pause. */
typedef struct {
  guint64 hash;
  gint64 last_us;
  guint16 kept;
  guint16 repeats; /* The values that were kept since the last change, and seemed to be repeated. */
} QfsSeries;

/* A set-associative cache of series, which is empty when zeroed. A key that drops out of it only
 * keeps more values. */
typedef struct {
  QfsSeries sets[QFS_SERIES_SETS][QFS_SERIES_WAYS];
} QfsReplacements;

/* Counts the replacement of a value by `write`, whose key has this `hash`, at the monotonic time
 * `now_us`. Returns TRUE if it is one of the first QFS_TRASH_PER_NAME of a series without a pause of one
 * second. Keeping the later values too would multiply the cost of a busy key.
 *
 * A value with the digest of its successor is almost certainly a repeat, but a user can forge a digest.
 * It is therefore kept in the same way, but counted apart from the real changes. */
gboolean qfs_replacements_count(QfsReplacements *replacements, const QfsTxnWrite *write,
                                guint64 hash, gint64 now_us);
/* Takes back a count that has returned TRUE, because that replacement has not happened. */
void qfs_replacements_take_back(QfsReplacements *replacements, const QfsTxnWrite *write,
                                guint64 hash);
