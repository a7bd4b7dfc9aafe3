/* validity.h - what this mount and its kernel may answer from memory when the store is shared.
 *
 * Other hosts change the store, too (cluster/multihost.h). The listener (invalidate.h) marks the keys
 * that they change. An inode whose key was marked after its record was asked for is outdated.
 *
 * Invariants
 *   K1. A call that shows something of a file begins with qfs_coherence_run. After that the inode's
 *       record is at least as new as the system call, whatever is marked later.
 *   K2. The kernel keeps attributes and names no longer than the engine allows. It keeps no absent
 *       name.
 *   K3. Only an answer to GETATTR lets the kernel keep attributes. Voiding them waits for nothing,
 *       and voids such an answer on its way, too.
 *   K4. Dropping a name needs the kernel's lock of the directory, so no change waits for that. The
 *       directory's attributes are voided instead. Each path walk then asks for them, and waits
 *       until the name is dropped or has expired.
 *   K5. read(2) and write(2) bypass the page cache. The exception is a reader of a short value that
 *       is under a read lease and has not changed lately.
 *
 * Only qfs_coherence_run may be called for a store that is not shared.
 * Threading: fs->lock, as named.
 */
#pragma once

#include "fs/fuse/request.h"

G_BEGIN_DECLS

QfsMarks *qfs_marks_new(void); /* free with g_free */
/* `key` has changed, or may have; NULL: every key. Raises fs->generation. */
void qfs_coherence_mark_locked(QfsFs *fs, const char *key);
/* Was `key` marked since fs->generation was `generation`? Now and then TRUE though it was not. */
gboolean qfs_coherence_is_marked_locked(const QfsFs *fs, const char *key, guint64 generation);

/* May a system call that began at `since_us` be answered from the inode's record? */
gboolean qfs_coherence_is_current_locked(QfsFs *fs, const QfsInode *inode, gint64 since_us);
/* K1: runs the call when call->inode is current, or answers it with the engine's error. */
void qfs_coherence_run(QfsCall *call);

/* K2, in seconds: for the answer to GETATTR, and for that to LOOKUP. */
double qfs_coherence_attr_timeout_locked(QfsFs *fs, QfsInode *inode);
double qfs_coherence_entry_timeout_locked(const QfsCall *call);
/* K5: may a reader that opens the file now use the page cache? */
gboolean qfs_coherence_may_cache_locked(QfsFs *fs, const QfsInode *inode);

/* K3, K4: the kernel is to forget the attributes of `inode`, or that `key` leads to it. `inode` may
 * be NULL. `gentle`: as in fs/fuse/notify.h. They return `voids` with what qfs_coherence_void gets after
 * unlocking. */
GSList *qfs_coherence_forget_attr_locked(const QfsInode *inode, GSList *voids);
GSList *qfs_coherence_forget_entry_locked(QfsFs *fs, const QfsInode *inode, const char *key,
                                          gboolean gentle, GSList *voids);
void qfs_coherence_void(QfsFs *fs, GSList *voids);
/* The call is about to change call->inode, and takes the names `key` and `key2` (NULL: none) away.
 * Other hosts may show that before this one has the answer. Takes the lock. */
void qfs_coherence_before_change(const QfsCall *call, const char *key, const char *key2);

G_END_DECLS
