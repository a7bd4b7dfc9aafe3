/* request_order.h - which requests must not overtake earlier ones.
 *
 * /dev/fuse brings requests in the order in which they were sent, and fs/file/handle.h and fs/file/page_cache.h build on
 * that: the kernel sends RELEASE after close(2) has returned, and a WRITE after it has changed the
 * page. The queues of io_uring have no common order, and to wait for it takes as long as several
 * requests. So a request waits only if it is about
 *   - the bytes or the size of a file that is open for writing;
 *   - a name that is taken from a file which is open;
 *   - any change, and anything else but one file, while an emptied file is not published yet (fs/file/handle.h H1, H4).
 *
 * Threading: any thread; it takes fs->lock.
 */
#pragma once

#include "fs/fuse/fs_private.h"

G_BEGIN_DECLS

/* `request` is laid out as a read of /dev/fuse has it. */
gboolean qfs_request_needs_order(QfsFs *fs, gconstpointer request);

G_END_DECLS
