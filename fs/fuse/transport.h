/* transport.h - the way of answers to the kernel: /dev/fuse, or io_uring (uring.h).
 *
 * libfuse 3.14 knows neither io_uring, nor the flag that lets the kernel map files MAP_SHARED that
 * are read past its page cache (Linux 6.6). So all that it writes comes through here, and the flags
 * are put into its answer to INIT.
 *
 * So is HANDLE_KILLPRIV_V2 (Linux 5.11): the daemon takes set-id bits away. In return the kernel
 * remembers that a file has no privileges, and no longer asks before each write. Not on a shared
 * store, where another host may give it some.
 *
 * Threading: any thread, but where a function says otherwise.
 */
#pragma once

#include "fs/fuse/fs_private.h"
#include "fs/fuse/uring.h"

G_BEGIN_DECLS

/* After fuse_session_mount, before the first request is taken. */
void qfs_transport_open(QfsFs *fs);
/* By the thread that has read `request`, an INIT, before it serves it. Sets fs->uring if the mount
 * wants io_uring and can have it. */
void qfs_transport_choose(QfsFs *fs, gconstpointer request, const QfsUringHooks *hooks);
/* NULL: all requests come by /dev/fuse. */
static inline QfsUring *qfs_transport_uring(QfsFs *fs) {
  return g_atomic_pointer_get(&fs->uring);
}
/* For `status`; `fs` is the QfsFs. 0: it is /dev/fuse, and *out_why is a constant phrase, or NULL
 * for a shared store, which has no other way. */
guint qfs_transport_queues(gpointer fs, const char **out_why);

G_END_DECLS
