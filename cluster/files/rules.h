/* rules.h - the rules, and the steps that they share; for cluster/files/ only.
 *
 * A step returns FALSE when the rule is to return: the engine has no answer yet, or the step has
 * decided the request.
 */
#pragma once

#include "cluster/files/files.h"
#include "storage/broken.h"

G_BEGIN_DECLS

void qfs_rule_write(QfsTxn *txn);   /* write.c */
void qfs_rule_setattr(QfsTxn *txn); /* write.c */
void qfs_rule_create(QfsTxn *txn);  /* create.c */
void qfs_rule_remove(QfsTxn *txn);  /* remove.c */
void qfs_rule_rename(QfsTxn *txn);  /* rename.c */
void qfs_rule_keep(QfsTxn *txn);    /* remove.c */
void qfs_rule_link(QfsTxn *txn);    /* links.c */

void qfs_rule_import(QfsTxn *txn);      /* import.c */
void qfs_rule_import_link(QfsTxn *txn); /* links.c */

/* ---- names and their files: links.c ---- */

/* A key, and what it leads to. Records are borrowed, and may be tombstones or NULL. */
typedef struct {
  const char *key;
  const QfsRecord *entry; /* what is at the key */
  const QfsRecord *file;  /* the same; of a hard link, what is at the file's own key */
} QfsName;

/* Reads request->key. */
gboolean qfs_name_read(QfsTxn *txn, QfsName *out);
/* Reads request->key and request->key2, without following hard links yet. */
gboolean qfs_names_read(QfsTxn *txn, QfsName *out_from, QfsName *out_to);
/* Reads the files of those that are hard links; `b` may be NULL. */
gboolean qfs_names_follow(QfsTxn *txn, QfsName *a, QfsName *b);
/* Is it a hard link whose file was lost with evicted nodes? */
gboolean qfs_name_dangles(const QfsName *name);
/* The greater timestamp of entry and file; 0: there is neither. */
guint64 qfs_name_timestamp(const QfsName *name);
/* Does a file stay when this name goes: under other names, or at request->keep? */
gboolean qfs_name_is_outlived(const QfsTxn *txn, const QfsName *name);
/* Writes what becomes of the file when this name goes; the caller writes the name. Returns the
 * file's next version, borrowed; NULL: the file is gone. */
const QfsRecord *qfs_name_drop(QfsTxn *txn, const QfsName *name, guint64 timestamp);
/* The same for an import. The file's timestamp grows by 1 only, so that later versions from the
 * other store still win. QFS_OVERFLOW. */
gboolean qfs_name_drop_imported(QfsTxn *txn, const QfsName *name);

/* ---- directories: directories.c ---- */

/* F1. The directory of `key` has to exist: QFS_NOT_FOUND. */
gboolean qfs_require_parent(QfsTxn *txn, const char *key);
/* F4. The highest floor of the directories above `key`. A new version of that timestamp or an older
 * one counts as deleted; with 0 none does. */
gboolean qfs_read_floor(QfsTxn *txn, const char *key, guint64 *out);
/* F1. QFS_NOT_EMPTY. */
gboolean qfs_require_empty(QfsTxn *txn, const QfsRecord *directory);
/* F1. `moved` must not get below itself at `key`: QFS_INVALID. */
gboolean qfs_require_no_loop(QfsTxn *txn, const QfsRecord *moved, const char *key);
/* Asks request->may, if there is one. */
gboolean qfs_require_permission(QfsTxn *txn, const QfsName *name);

/* ---- new files: create.c ---- */

/* F2. The number that the request names, or a new one. */
gboolean qfs_choose_number(QfsTxn *txn, guint64 *out);
/* An empty file at request->key with the request's attributes; a new reference. */
QfsRecord *qfs_new_file(const QfsRequest *request, QfsKind kind, guint64 number, guint64 timestamp);

/* ---- versions: versions.c ---- */

/* A timestamp above `stored`, and no less than the clock's. QFS_OVERFLOW: there is none. */
gboolean qfs_choose_timestamp(QfsTxn *txn, guint64 stored, guint64 *out);
/* Compare-and-swap: `stored` has to have request->if_timestamp. QFS_STALE. */
gboolean qfs_require_timestamp(QfsTxn *txn, const QfsRecord *stored);
/* The next version of `from`, at `key`, with the request's time as ctime; a new reference. */
QfsRecord *qfs_next_version(const QfsTxn *txn, const QfsRecord *from, const char *key,
                            guint64 timestamp);
/* A new reference. Its ctime tells the collector its age. */
QfsRecord *qfs_tombstone(QfsTxn *txn, const char *key, guint64 timestamp);
/* Last writer wins: writes `record` (taken over) if it is newer than `stored`, and answers with the
 * winner. FALSE: `stored` stays. */
gboolean qfs_put_if_newer(QfsTxn *txn, const QfsRecord *stored, QfsRecord *record);
/* Answers that a version of timestamp `by` is newer; `stored` may be NULL. Returns FALSE. */
gboolean qfs_superseded(QfsTxn *txn, const QfsRecord *stored, guint64 by);
/* As qfs_txn_tell, unless request->key is a file without a name. */
void qfs_tell(QfsTxn *txn, QfsChangeKind kind, const QfsRecord *record, const char *former_key);

/* Is it a key of the store's own that no name leads to, as that of an open file that was
 * removed? */
static inline gboolean qfs_key_is_nameless(const char *key) {
  return key[0] == '/' && !qfs_key_is_in(key, QFS_LINK_DIR);
}

/* Does `file` (may be NULL) meet QfsRequest.only_number? */
static inline gboolean qfs_is_meant(const QfsRequest *request, const QfsRecord *file) {
  return request->only_number == 0 ||
         (qfs_record_exists(file) && file->number == request->only_number);
}

G_END_DECLS
