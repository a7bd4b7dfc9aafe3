/* link_count.h - the kernel counts a file's names, too.
 *
 * After unlink(2), or a rename over a name, the kernel takes one off its own count, once the thread
 * that asked has its answer and runs. If it was told the new count before that, by the answer to
 * somebody else's stat(2) or open(2), it arrives at 0 for a file that still has a name, and then
 * refuses link(2) with ENOENT. So attributes are not told in between: such calls wait, for 50 ms at
 * most.
 *
 * Threading: fs->lock for begin; `end` takes it.
 */
#pragma once

#include "fs/fuse/request.h"

G_BEGIN_DECLS

typedef struct QfsNameCount QfsNameCount;

/* One name of `inode` (may be NULL) is gone. NULL: it was the last one, or there is nothing to
 * count. Lock held. */
QfsNameCount *qfs_name_count_begin_locked(const QfsCall *call, QfsInode *inode);
void qfs_name_count_end(QfsNameCount *count); /* the call was answered; accepts NULL */

G_END_DECLS
