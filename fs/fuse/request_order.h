/* request_order.h - decides which FUSE requests must not overtake earlier requests.
 *
 * /dev/fuse delivers requests in the order in which the kernel sent them. fs/file/handle.h and
 * fs/file/page_cache.h rely on that order, because the kernel sends RELEASE after close(2) has
 * returned, and sends a WRITE after it has changed the page. The io_uring queues have no common
 * order, and restoring it costs as much time as serving several requests. A request therefore
 * waits for earlier requests only in these cases:
 *   - It concerns the data or the size of a file that is open for writing.
 *   - It removes or replaces the name of an open file.
 *   - Some handle has a deferred creation or truncation, and the request is a change or is not
 *     limited to a single file.
 *
 * Threading: any thread may call the function, which takes fs->lock and cannot fail.
 */
#pragma once

#include "fs/fuse/fs_private.h"

G_BEGIN_DECLS

/* Returns TRUE if `request` must wait for all earlier requests. `request` has the layout that a
 * read of /dev/fuse returns. */
gboolean qfs_request_needs_order(QfsFs *fs, gconstpointer request);

G_END_DECLS
