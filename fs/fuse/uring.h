/* uring.h - FUSE over io_uring (Linux 6.14), with one request queue per CPU.
 *
 * The kernel puts each request into the queue of the CPU on which the caller runs. It delivers
 * the request to an "entry", which is a buffer that a daemon thread has registered. An entry
 * that is waiting for a request is "armed". Sending the reply "commits" the entry, which arms it
 * again. INIT, FORGET, INTERRUPT and notifications still use /dev/fuse. See
 * Documentation/filesystems/fuse/fuse-io-uring.rst in the Linux source.
 *
 * The kernel copies a request in the context of the thread that armed the entry, and that thread
 * may be blocked on a disk. The following rules keep requests from being stuck behind such a
 * thread.
 *   U1. Each thread has one entry, and commits it only when the thread has nothing else to do.
 *   U2. If a reply is produced asynchronously, the thread waits for it and its queue gets
 *       another thread. A queue also gets another thread when all of its threads have been busy
 *       for a millisecond. Threads exit only at unmount.
 *   U3. If a reply is ready while the entry's thread is blocked, a new thread takes over the
 *       entry.
 *   U4. A newly registered entry does not receive requests that are already waiting; only a
 *       commit fetches those. Unless a commit soon finds the queue empty, the `nudge` hook causes
 *       one more request to be sent on that CPU.
 *
 * Requests in different queues are not ordered. A request that needs ordering must call
 * qfs_uring_wait_for_earlier.
 *
 * Threading: qfs_uring_new, _start, _stop, _hang_up and _free are called in that order. Any
 * thread may call the other functions.
 *
 * Errors: if io_uring cannot be set up, the kernel continues to use /dev/fuse.
 */
#pragma once

#include <glib.h>
#include <sys/uio.h>

G_BEGIN_DECLS

typedef struct QfsUring QfsUring;

/* Callbacks from the queue threads. Each request has the layout that a read of /dev/fuse
 * returns. */
typedef struct {
  /* Called first for each request. When this hook returns, the request counts as received from
   * the kernel. The hook must not wait for a disk. */
  void (*announce)(gconstpointer request, gpointer data);
  /* Serves the request and replies through qfs_uring_answer, immediately or later. The request's
   * buffer becomes invalid when the reply is sent. */
  void (*serve)(gpointer request, gpointer data);
  /* Causes a dummy FUSE request to be sent from the calling thread's CPU, without waiting for
   * it. Replying to that request makes the kernel deliver any requests that are stuck in that
   * CPU's queue. */
  void (*nudge)(gpointer data);
  gpointer data;
} QfsUringHooks;

/* Creates the queues for the FUSE connection `device`. Requests and replies carry at most
 * `payload_max` bytes after their headers. If this process cannot use io_uring, returns NULL and
 * sets *out_why to a static string with the reason. */
QfsUring *qfs_uring_new(int device, gsize payload_max, const QfsUringHooks *hooks,
                        const char **out_why);
/* Starts the queues. Call this after replying to INIT with FUSE_OVER_IO_URING. The kernel holds
 * requests back until a buffer is registered for every queue. If the kernel rejects a buffer, it
 * falls back to /dev/fuse. */
void qfs_uring_start(QfsUring *uring);
/* Returns the number of io_uring queues, or 0 if the kernel rejected their registration before
 * any request arrived. */
guint qfs_uring_queues(QfsUring *uring);

/* Sends a reply, given in the format that would be written to /dev/fuse. Returns FALSE if the
 * reply does not belong to a request from these queues. */
gboolean qfs_uring_answer(QfsUring *uring, const struct iovec *parts, int n);
/* Returns TRUE if a reply to the client thread `thread` is ready but has not been passed to the
 * kernel yet. Such a thread is still asleep in the kernel. */
gboolean qfs_uring_holds_answer(QfsUring *uring, pid_t thread);

/* Returns TRUE if every request sent before the monotonic time `until_us` has been passed to the
 * `announce` hook. Otherwise asks the queue threads to check for requests and returns FALSE
 * without waiting. `until_us` must not be in the future. */
gboolean qfs_uring_has_read(QfsUring *uring, gint64 until_us);
/* Waits until every request with an ID below `unique` has been read from the kernel, and then
 * until each has been served or has received its reply. The second wait lasts at most 0.1 s,
 * because a request may be blocked on a disk. */
void qfs_uring_wait_for_earlier(QfsUring *uring, guint64 unique);

/* Makes all new requests fail with ENOTCONN, and waits at most `timeout_us` for the threads
 * that are in the `serve` hook. */
void qfs_uring_stop(QfsUring *uring, gint64 timeout_us);
/* Returns TRUE if a thread is still in the `serve` hook. */
gboolean qfs_uring_has_blocked_threads(QfsUring *uring);
/* Sends all finished replies and terminates the threads that are not blocked. This is necessary
 * because buffers that are still waiting for requests would keep the FUSE connection open. */
void qfs_uring_hang_up(QfsUring *uring);
/* Frees the queues. Must not be called while qfs_uring_has_blocked_threads returns TRUE. */
void qfs_uring_free(QfsUring *uring);

G_END_DECLS
