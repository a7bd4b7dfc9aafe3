/* rename_race.h - keeps the kernel from completing a rename(2) that another host has won.
 *
 * rename(2) looks up the source and then the target. If both are the same inode, the kernel takes
 * them for hard links and returns success without asking the daemon. Its directory locks exclude
 * only local changes, so another host can move the file from the source to the target between the
 * two lookups. Both hosts would then believe that they have renamed the file.
 *
 * Invariant: a system call that may hold an inode under a name that the inode has lost does not
 * receive that inode under another name. FUSE does not say which system call a LOOKUP belongs to,
 * so both of the following replies are also correct for calls other than rename(2).
 *
 *   - If the thread received the inode from its preceding LOOKUP, the reply is a "stand-in": the
 *     file's attributes with a node ID that belongs to no inode. A rename then reaches the engine,
 *     which decides it by name. Any request for the stand-in itself fails with ESTALE, which makes
 *     the kernel resolve the path again.
 *   - If the thread may have taken the inode from the kernel's entry cache, the reply is ESTALE,
 *     and the kernel restarts the system call. The kernel does that only once, so this reply is
 *     reserved for the case in which the first lookup is invisible.
 *
 * Limits: callers outside the daemon's PID namespace are "anonymous", because they all have the
 * thread ID 0. They always get the second reply, and may see the ESTALE if the file moves again
 * during the restart. Another anonymous caller can also consume that reply, but only if the
 * kernel already had an entry for the target or if the file has moved twice.
 *
 * Threading: fs->lock protects the state. These functions cannot fail.
 */
#pragma once

#include "fs/fuse/request.h"

G_BEGIN_DECLS

/* These functions create and free the state of the client threads. The second accepts NULL. */
QfsRenameRaces *qfs_rename_races_new(void);
void qfs_rename_races_free(QfsRenameRaces *races);

/* Records a request from the kernel. The session calls this for every request. Takes fs->lock. */
void qfs_rename_race_note_request(QfsFs *fs, const struct fuse_buf *request);
/* Records that `thread` is about to receive the reply to a GETATTR, which may have waited. */
void qfs_rename_race_note_getattr_locked(QfsFs *fs, pid_t thread);
/* Records that another host has taken the name `key` from `inode`, which may be NULL. Call this
 * before dropping the kernel's entry for the name. */
void qfs_rename_race_note_lost_name_locked(QfsFs *fs, QfsInode *inode, const char *key);

typedef enum {
  QFS_LOOKUP_INODE,    /* Reply with the inode. */
  QFS_LOOKUP_STAND_IN, /* Reply with the entry from qfs_rename_race_stand_in_locked. */
  /* Invalidate the kernel's attributes of call->dir, and then reply with ESTALE. */
  QFS_LOOKUP_RESTART,
  QFS_LOOKUP_PARKED, /* The call was parked for at most 1.25 seconds, and will run again. */
} QfsLookupReply;

/* Decides the reply to a LOOKUP that has found call->inode under call->name in call->dir. */
QfsLookupReply qfs_rename_race_check_locked(QfsCall *call);
/* Fills *out_entry with a stand-in for `inode`. Returns FALSE if no attributes are known. */
gboolean qfs_rename_race_stand_in_locked(QfsFs *fs, QfsInode *inode,
                                         struct fuse_entry_param *out_entry);
/* Records that a LOOKUP is about to return `inode`, and returns the number of seconds for which
 * the kernel may cache the entry. The name must have been read at call->generation or later. */
double qfs_rename_race_note_entry_locked(const QfsCall *call, QfsInode *inode);

G_END_DECLS
