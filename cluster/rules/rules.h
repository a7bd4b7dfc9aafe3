/* rules.h - the rules, which are the functions that decide the outcome of each request type, and
 * the steps that they share.
 *
 * This header is private to cluster/rules/. A step that takes a transaction and returns gboolean
 * returns FALSE when the rule must stop, either because the engine cannot complete a read yet or
 * because the step has decided the request. An error is stored in txn->status.
 *
 * Threading: the functions have no shared state and never block.
 */
#pragma once

#include "cluster/rules/files.h"
#include "storage/record/expiry.h"

void qfs_rule_write(QfsTxn *txn);   /* Handles a WRITE request (write.c). */
void qfs_rule_setattr(QfsTxn *txn); /* Handles a SETATTR request (write.c). */
void qfs_rule_create(QfsTxn *txn);  /* Handles a CREATE request (create.c). */
void qfs_rule_remove(QfsTxn *txn);  /* Handles a REMOVE request (remove.c). */
void qfs_rule_rename(QfsTxn *txn);  /* Handles a RENAME request (rename.c). */
void qfs_rule_keep(QfsTxn *txn);    /* Handles a KEEP request (remove.c). */
void qfs_rule_link(QfsTxn *txn);    /* Handles a LINK request (links.c). */
void qfs_rule_batch(QfsTxn *txn);   /* Handles a BATCH request (batch.c). */

void qfs_rule_expire(QfsTxn *txn);      /* Deletes a file whose deadline has passed (expiry.c). */
void qfs_rule_import(QfsTxn *txn);      /* Imports a version from another store (import.c). */
void qfs_rule_import_link(QfsTxn *txn); /* Imports a hard link from another store (links.c). */

/* ---- Names and the files that they refer to (links.c) ---- */

/* A key and the file that it resolves to. The records are borrowed, and may be tombstones or
 * NULL. */
typedef struct {
  const char *key;
  const QfsRecord *entry; /* The record stored at the key. */
  /* The target file if `entry` is a hard link, and otherwise `entry` itself. */
  const QfsRecord *file;
} QfsName;

/* Reads the record at request->key and, if it is a hard link, the file that it refers to. */
gboolean qfs_name_read(QfsTxn *txn, QfsName *out);
/* Reads the records at the request's `key` and `key2`, without following hard links. */
gboolean qfs_names_read(QfsTxn *txn, QfsName *out_from, QfsName *out_to);
/* For each of the two names that is a hard link, reads the file that it refers to. `b` may be
 * NULL. */
gboolean qfs_names_follow(QfsTxn *txn, QfsName *a, QfsName *b);
/* Returns TRUE if the name is a hard link whose target file no longer exists. This happens when
 * the nodes that stored the file were evicted (declared permanently lost). */
gboolean qfs_name_dangles(const QfsName *name);
/* Returns the greater of the timestamps of the directory entry and its file, or 0 if there is
 * neither. */
guint64 qfs_name_timestamp(const QfsName *name);
/* Returns TRUE if the file survives the removal of this name, because it has other hard links or
 * will be moved to the key in QfsRemovalArgs.keep. */
gboolean qfs_file_survives_unlink(const QfsTxn *txn, const QfsName *name);
/* Updates the file that is losing this name: decrements its link count, moves it to
 * QfsRemovalArgs.keep, or deletes it. The caller writes the record for the name itself. Returns the
 * file's new version (borrowed), or NULL if the file is deleted. */
const QfsRecord *qfs_name_drop(QfsTxn *txn, const QfsName *name, guint64 timestamp);
/* Like qfs_name_drop, but for an import. A surviving file's timestamp increases only by 1, so
 * that later versions from the other store still win. Fails with QFS_OVERFLOW if the timestamp
 * is at its maximum. */
gboolean qfs_name_drop_imported(QfsTxn *txn, const QfsName *name);

/* ---- Directories (directories.c) ---- */

/* Fails the request with QFS_STALE if `name` or its parent is the successor of a directory in
 * change.directories. qfs_name_read and qfs_names_read include this step. */
gboolean qfs_require_expected_directories(QfsTxn *txn, const QfsName *name);
/* Requires the parent directory of `key` to exist until the commit. Fails with QFS_NOT_FOUND
 * otherwise, or with QFS_STALE if it is not the expected one. */
gboolean qfs_require_parent(QfsTxn *txn, const char *key);
/* Sets *out to the highest floor (deletion timestamp) of the directories above `key`. A new
 * version with this timestamp or an older one counts as deleted. A result of 0 means that there
 * is no floor. */
gboolean qfs_read_floor(QfsTxn *txn, const char *key, guint64 *out);
/* Fails the request with QFS_NOT_EMPTY unless `directory` is empty. */
gboolean qfs_require_empty(QfsTxn *txn, const QfsRecord *directory);
/* Fails the request with QFS_INVALID if moving the directory `moved` to `key` would put it
 * inside its own subtree. */
gboolean qfs_require_no_loop(QfsTxn *txn, const QfsRecord *moved, const char *key);
/* Runs the request's permission callback (change.may), if there is one, and fails the request
 * if the callback refuses. */
gboolean qfs_require_permission(QfsTxn *txn, const QfsName *name);
/* Returns TRUE if the transaction writes `dir`, or its times have reached the second of `now_ns`. An mtime
 * in the future does not count: it was set explicitly or by a wrong clock, and programs may trust it. */
gboolean qfs_is_dated(QfsTxn *txn, const QfsRecord *dir, gint64 now_ns);

/* ---- New files (create.c) ---- */

/* Sets *out to the file number given in the request, or to a newly allocated one. */
gboolean qfs_choose_number(QfsTxn *txn, guint64 *out);
/* Gives the new `directory`, which inherits the number of the tombstone `last`, an identity of its
 * own, so that it does not also inherit inode number, file handles and trash entries. */
gboolean qfs_begin_lifetime(QfsTxn *txn, QfsRecord *directory, const QfsRecord *last);
/* Returns a new record for an empty file at request->key with the request's attributes. The
 * caller owns the reference. */
QfsRecord *qfs_new_file(const QfsRequest *request, QfsKind kind, guint64 number, guint64 timestamp);

/* ---- Deadlines (expiry.c) ---- */

/* Gives the new version `record` the deadline `deadline_ms`, or none if that is 0. Fails the request if
 * the file cannot expire, or with QFS_NO_SPACE if its extended attributes are at their limit. */
gboolean qfs_set_deadline(QfsTxn *txn, QfsRecord *record, gint64 deadline_ms);
/* Fails the request with QFS_EXPIRED if the deadline of `file`, which may be NULL, has passed. */
gboolean qfs_require_not_due(QfsTxn *txn, const QfsRecord *file);

/* ---- Versions (versions.c) ---- */

/* Chooses a timestamp for a new version. The result is greater than `stored` and not less than
 * the clock's current timestamp. Fails with QFS_OVERFLOW if `stored` is the maximum. */
gboolean qfs_choose_timestamp(QfsTxn *txn, guint64 stored, guint64 *out);
/* Implements compare-and-swap: fails the request with QFS_STALE unless the timestamp of `stored`
 * equals `expected`. */
gboolean qfs_require_timestamp(QfsTxn *txn, const QfsRecord *stored, guint64 expected);
/* Returns a copy of `from` with the given key and timestamp, and with the request's time as
 * ctime. The caller owns the reference. */
QfsRecord *qfs_next_version(const QfsTxn *txn, const QfsRecord *from, const char *key,
                            guint64 timestamp);
/* Returns a new tombstone, which the caller owns. Its ctime is the current time, from which
 * garbage collection computes its age. */
QfsRecord *qfs_tombstone(QfsTxn *txn, const char *key, guint64 timestamp);
/* Writes `record` if it is newer than `stored` (last writer wins), and answers the request with
 * the newer of the two. Takes ownership of `record`. Returns FALSE if nothing was written. */
gboolean qfs_put_if_newer(QfsTxn *txn, const QfsRecord *stored, QfsRecord *record);
/* Answers that the request was superseded by a version with the timestamp `by`. Always returns
 * FALSE. */
gboolean qfs_superseded(QfsTxn *txn, const QfsRecord *stored, guint64 by);
/* Adds a change notification to the transaction, unless the request is for a file that no longer
 * has a name. */
void qfs_add_event(QfsTxn *txn, QfsChangeKind kind, const QfsRecord *record, const char *old_key);
/* Appends references to the existing directories above `key` to `out`, for QfsChange.directories.
 * Watchers need them for a change whose path no process may have looked up since the mount. */
gboolean qfs_read_ancestors(QfsTxn *txn, const char *key, GPtrArray *out);

/* Returns TRUE for an internal key that no name refers to, such as the key of a file that was
 * removed while open. */
static inline gboolean qfs_key_is_nameless(const char *key) {
  return key[0] == '/' && !qfs_key_is_in(key, QFS_LINK_DIR);
}

/* Returns TRUE if `number` is 0, or if `file` (may be NULL) exists and has that number. */
static inline gboolean qfs_is_expected_file(guint64 number, const QfsRecord *file) {
  return number == 0 || (qfs_record_exists(file) && file->number == number);
}

/* ---- write.c ---- */

/* Notes that the last write replaces all of its base. The trash should keep that base if it is a value
 * that is not empty, has no deadline, and is not known to equal the new one. */
void qfs_offer_replaced_value(QfsTxn *txn);
