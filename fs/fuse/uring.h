/* uring.h - FUSE over io_uring (Linux 6.14): a queue of requests for each processor.
 *
 * The kernel puts a request into the queue of the processor on which its caller runs. It hands the
 * request to an *entry*: a buffer that a thread has registered, and that waits (is *armed*). The
 * answer *commits* the entry, which arms it again. INIT, FORGET, INTERRUPT and notifications stay on
 * /dev/fuse. Source: Documentation/filesystems/fuse/fuse-io-uring.rst of Linux.
 *
 * The kernel copies a request in the thread that armed the entry. A disk may keep that thread. So:
 *  U1. A thread has one entry, and commits it only when it has nothing else to do.
 *  U2. A thread whose answer comes later waits for it. Its queue gets another thread, as does one
 *      whose threads have all been busy for a millisecond. Threads end only with the mount.
 *  U3. If the answer is there and the thread is held up, a new thread takes its entry over.
 *  U4. A new entry gets no request that waits already: only a commit fetches those. So unless a
 *      commit soon finds the queue empty, somebody sends one more request on that processor (`prod`).
 * The queues have no common order. Who needs one asks for it: qfs_uring_wait_for_earlier.
 *
 * Threading: any thread, but for new, start, stop, hang_up and free, which come in this order.
 */
#pragma once

#include <glib.h>
#include <sys/uio.h>

G_BEGIN_DECLS

typedef struct QfsUring QfsUring;

/* A request is laid out as a read of /dev/fuse would have it. */
typedef struct {
  /* It counts as read when this returns. Must not wait for a disk. */
  void (*announce)(gconstpointer request, gpointer data);
  /* Answers it by qfs_uring_answer, now or later. The bytes are gone with the answer. */
  void (*serve)(gpointer request, gpointer data);
  /* U4. Has a request sent from the processor of the calling thread, and does not wait for it. */
  void (*prod)(gpointer data);
  gpointer data;
} QfsUringHooks;

/* For the connection `device`, whose requests and answers have at most `payload_max` bytes behind
 * their headers. NULL: this process can't have it, and *out_why is a constant phrase. */
QfsUring *qfs_uring_new(int device, gsize payload_max, const QfsUringHooks *hooks,
                        const char **out_why);
/* INIT was answered with FUSE_OVER_IO_URING. The kernel holds requests back until each queue has an
 * entry; if it refuses one, it goes on with /dev/fuse. */
void qfs_uring_start(QfsUring *uring);
/* 0: the kernel has refused an entry before any request came. */
guint qfs_uring_queues(QfsUring *uring);

/* Takes what would be written to /dev/fuse. FALSE: it answers no request of these queues. */
gboolean qfs_uring_answer(QfsUring *uring, const struct iovec *parts, int n);
/* Is an answer to this thread not committed yet? Then it sleeps, and has not heard of it. */
gboolean qfs_uring_holds_answer(QfsUring *uring, pid_t thread);

/* Was every request announced that was sent until then, a monotonic time that is past? If not, the
 * threads are asked to look. Does not wait. */
gboolean qfs_uring_has_read(QfsUring *uring, gint64 until_us);
/* Waits until each request with a lesser number was announced, and served or answered. For the
 * latter it waits 0.1 s at most: a disk may hold one up. */
void qfs_uring_wait_for_earlier(QfsUring *uring, guint64 unique);

/* New requests get ENOTCONN from now on. Waits `patience_us` at most for those in `serve`. */
void qfs_uring_stop(QfsUring *uring, gint64 patience_us);
gboolean qfs_uring_is_held_up(QfsUring *uring); /* some thread is in `serve` */
/* Commits what is answered, and ends the threads that are not held up. Armed entries would keep the
 * connection open. */
void qfs_uring_hang_up(QfsUring *uring);
void qfs_uring_free(QfsUring *uring); /* not while it is held up */

G_END_DECLS
