/* path.h - keys of the store, and paths below the mountpoint, by which people call them.
 *
 * A key names its directory by number (storage/record/record.h). Which name leads to a directory is
 * known here of those that the kernel has looked up, and of all that are above them.
 */
#pragma once

#include "fs/fuse/request.h"
#include "fs/inode/access.h"

G_BEGIN_DECLS

/* The directory of this number, if it is known; not referenced. Lock held. */
QfsInode *qfs_paths_directory_locked(const QfsFs *fs, guint64 number);
/* That in which `key` is. */
QfsInode *qfs_paths_parent_locked(const QfsFs *fs, const char *key);
/* The same, and the kernel is to drop that name (qfs_notify_entry). NULL: it has no such name. */
QfsInode *qfs_paths_drop_entry_locked(QfsFs *fs, const char *key, gboolean gentle);
/* The same, and it forgets the listing and the attributes of the directory. */
void qfs_paths_forget_name_locked(QfsFs *fs, const char *key, gboolean gentle);

/* The path of `key` from the mountpoint on, newly allocated; of directories that are not known the
 * number: "#12/a". Takes the lock. */
char *qfs_paths_of_key(const char *key, gpointer fs);
/* The record of a directory, referenced; NULL: it is not known. Takes the lock. */
QfsRecord *qfs_paths_record(guint64 number, gpointer fs);

/* Called once, perhaps at once. `key` and `dir`, the record of its directory, are borrowed, and
 * NULL unless QFS_OK. QFS_NOT_FOUND, QFS_NOT_DIRECTORY: something above the key is no directory;
 * others: it can't be told. */
typedef void (*QfsPathsFound)(QfsStatus status, const char *key, const QfsRecord *dir,
                              gpointer user_data);
/* Finds the key of `path`, which need not exist. `path` has no "//", "." or "..". If `reserver` is
 * NULL, the directories above the key must exist. Otherwise the missing ones are reserved
 * (QFS_REMOVE_PLACE), provided that `reserver` may create them (QFS_DENIED if not); `reserver` must
 * stay valid until `found` is called. Any thread may call this, without holding a lock. */
void qfs_paths_find(QfsEngine *engine, const char *path, const QfsCaller *reserver,
                    QfsPathsFound found, gpointer user_data);
/* Returns TRUE if `dir`, as passed to a QfsPathsFound, is only reserved and does not exist. */
gboolean qfs_paths_is_reserved(const QfsRecord *dir);

G_END_DECLS
