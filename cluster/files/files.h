/* files.h - what requests on names and values mean, for every engine: rules over kv.h.
 *
 * The rules keep these invariants, whichever hosts run them at the same time:
 *  F1. Every name is in a directory that exists, and every directory is below the root.
 *  F2. No two files have one number.
 *  F3. A file with several names counts them, and goes with the last one.
 *  F4. A deleted key stays deleted for a write with an older timestamp, also when a directory on
 *      its path was removed, moved away or replaced since.
 *
 * Threading: pure functions.
 */
#pragma once

#include "cluster/kv.h"

G_BEGIN_DECLS

/* Runs the rule of txn->request: a GET, WRITE (not STAGE), CREATE, SETATTR, REMOVE, RENAME, LINK or
 * KEEP. The decision is in `txn`, unless the engine left a question unanswered. */
void qfs_files_decide(QfsTxn *txn);

static inline gboolean qfs_is_directory(const QfsRecord *record) {
  return record != NULL && record->kind == QFS_KIND_DIRECTORY;
}
/* Is it a directory, or a tombstone that keeps the number of one? Accepts NULL. */
gboolean qfs_has_entries(const QfsRecord *record);
/* F4. The timestamp up to which all below the record's name counts as deleted; 0 for NULL. */
guint64 qfs_floor_of(const QfsRecord *record);

/* As qfs_record_compare, by what two stores have in common: timestamp, kind and digest. `stored`
 * may be NULL. */
int qfs_import_order(const QfsRecord *version, const QfsRecord *stored);
/* Are they versions of one file, in whichever stores? The time of birth tells. Accepts NULL. */
gboolean qfs_is_same_file(const QfsRecord *a, const QfsRecord *b);

G_END_DECLS
