/* transport.h - sends replies to the kernel through /dev/fuse or io_uring (uring.h).
 *
 * libfuse 3.14 supports neither io_uring nor the flag that allows MAP_SHARED mappings of files
 * opened for direct I/O (Linux 6.6). This module therefore intercepts everything that libfuse
 * writes, and adds the missing flags to the reply to INIT.
 *
 * It also adds HANDLE_KILLPRIV_V2 (Linux 5.11), which makes the daemon responsible for clearing
 * set-id bits. In return, the kernel remembers that a file has no privileges and stops asking
 * before each write. A multi-host store does not use this flag, because another host may add
 * privileges to a file.
 *
 * Threading: any thread may call these functions, except where a function's comment says
 * otherwise.
 *
 * Errors: if io_uring is unavailable, the mount uses /dev/fuse and records the reason.
 */
#pragma once

#include "fs/fuse/fs_private.h"
#include "fs/fuse/uring.h"

G_BEGIN_DECLS

/* Starts intercepting the output of libfuse. Call this after fuse_session_mount and before the
 * first request is read. */
void qfs_transport_open(QfsFs *fs);
/* Sets fs->uring if io_uring is both requested and available. The thread that has read the INIT
 * request, `request`, calls this before serving it. */
void qfs_transport_choose(QfsFs *fs, gconstpointer request, const QfsUringHooks *hooks);
/* Returns the io_uring queues, or NULL if all requests arrive through /dev/fuse. */
static inline QfsUring *qfs_transport_uring(QfsFs *fs) {
  return g_atomic_pointer_get(&fs->uring);
}
/* Returns the number of io_uring queues of the QfsFs `fs`, for `quorumfs status`. If the mount
 * uses /dev/fuse, returns 0 and sets *out_why to a static string with the reason, or to NULL for
 * a multi-host store, which never uses io_uring. */
guint qfs_transport_queues(gpointer fs, const char **out_why);

G_END_DECLS
