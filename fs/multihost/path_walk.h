/* path_walk.h - which requests of the kernel belong to one system call. For a shared store.
 *
 * Without caches open("d/f") is GETATTR, LOOKUP d, GETATTR d, LOOKUP f, GETATTR f, OPEN f. One
 * request to the store confirms them all if they have the same `since_us` (cluster/request.h). FUSE
 * names only the thread. A request continues that thread's system call in two cases:
 *
 *   - The kernel checks permissions before it, and has no attributes to check them with. Then the
 *     thread's last GETATTR of that inode was the check.
 *   - It asks about the inode that the thread was told of less than QFS_WALK_STEP_US ago. That is a
 *     guess: fstat(2) straight after open(O_PATH) looks the same, and shows the file as of then.
 *
 * Threading: fs->lock, as named.
 */
#pragma once

#include "fs/fuse/request.h"

G_BEGIN_DECLS

#define QFS_WALK_STEP_US 500

QfsWalks *qfs_walks_new(void); /* free with g_free */
/* Is given every request. Returns when its system call began, or later, by qfs_boottime_us. */
gint64 qfs_walks_note_request(QfsFs *fs, const struct fuse_buf *request);
/* A LOOKUP or GETATTR is about to be answered with call->inode. */
void qfs_walks_note_answer_locked(const QfsCall *call);

G_END_DECLS
