/* transport.h - the way of answers to the kernel: /dev/fuse, or io_uring (uring.h).
 *
 * libfuse 3.14 knows neither io_uring, nor the flag that lets the kernel map files MAP_SHARED that
 * are read past its page cache (Linux 6.6). So all that it writes comes through here, and the flags
 * are put into its answer to INIT.
 *
 * Threading: any thread, but where a function says otherwise.
 */
#pragma once

#include "fs/kernel/fs_private.h"
#include "fs/kernel/uring.h"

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
/* For `status`; `fs` is the QfsFs. 0: it is /dev/fuse, and *out_why is a constant phrase, or NULL if
 * nobody wanted another way. */
guint qfs_transport_queues(gpointer fs, const char **out_why);

G_END_DECLS
