/* transport.c - intercepts the replies of libfuse, to add INIT flags and to route replies to
 * io_uring. */
#include "fs/fuse/transport.h"

#include <linux/fuse.h>
#include <unistd.h>

/* Bits of the flags2 field of INIT. DIRECT_IO_ALLOW_MMAP is needed because a reader of a file
 * that is being replaced bypasses the page cache, and must still be able to map the file. That
 * reader's read(2) calls see one fixed version, whereas its mapped pages get the newest version. */
#define DIRECT_IO_ALLOW_MMAP (1u << (36 - 32))
#define OVER_IO_URING (1u << (41 - 32))

static void add_flags(QfsFs *fs, const struct fuse_out_header *header, const struct iovec *body) {
  struct fuse_init_out *init = body->iov_base;
  if (header->error != 0 || body->iov_len != sizeof *init)
    return;
  if (!fs->is_multihost)
    init->flags |= FUSE_HANDLE_KILLPRIV_V2;
  if (init->flags & FUSE_INIT_EXT)
    init->flags2 |= DIRECT_IO_ALLOW_MMAP | (qfs_transport_uring(fs) != NULL ? OVER_IO_URING : 0);
}

static ssize_t write_answer(int fd, struct iovec *iov, int count, void *user_data) {
  QfsFs *fs = user_data;
  QfsUring *uring = qfs_transport_uring(fs);
  const struct fuse_out_header *header = iov[0].iov_base;
  /* Notifications have a request ID of 0. The first message with another ID is the reply to
   * INIT, because the kernel sends no other request before that reply. */
  if (g_atomic_int_get(&fs->init_answered) || header->unique == 0)
    return uring != NULL && qfs_uring_answer(uring, iov, count) ? (ssize_t)header->len
                                                                : writev(fd, iov, count);
  g_atomic_int_set(&fs->init_answered, 1);
  if (count == 2)
    add_flags(fs, header, &iov[1]);
  const ssize_t written = writev(fd, iov, count);
  if (uring != NULL)
    qfs_uring_start(uring);
  return written;
}

static ssize_t read_request(int fd, void *buffer, size_t len, void *user_data) {
  return read(fd, buffer, len);
}

void qfs_transport_open(QfsFs *fs) {
  const struct fuse_custom_io io = {.writev = write_answer, .read = read_request};
  const int result = fuse_session_custom_io(fs->se, &io, fuse_session_fd(fs->se));
  if (result == 0)
    return;
  g_warning("cannot install custom I/O handlers in libfuse, so mmap with MAP_SHARED will fail on "
            "files that another process is overwriting: %s",
            g_strerror(-result));
  fs->without_uring = "libfuse does not support the custom I/O handlers that io_uring needs";
}

void qfs_transport_choose(QfsFs *fs, gconstpointer request, const QfsUringHooks *hooks) {
  const struct fuse_init_in *init = (gconstpointer)((const struct fuse_in_header *)request + 1);
  if (!fs->wants_uring || fs->without_uring != NULL)
    return;
  if ((init->flags & FUSE_INIT_EXT) == 0 || (init->flags2 & OVER_IO_URING) == 0)
    fs->without_uring = "the kernel does not offer FUSE over io_uring";
  else
    g_atomic_pointer_set(&fs->uring, qfs_uring_new(fuse_session_fd(fs->se), QFS_MAX_WRITE, hooks,
                                                   &fs->without_uring));
}

guint qfs_transport_queues(gpointer data, const char **out_why) {
  QfsFs *fs = data;
  QfsUring *uring = qfs_transport_uring(fs);
  *out_why = uring != NULL ? "the kernel rejected the io_uring queues" : fs->without_uring;
  return uring != NULL ? qfs_uring_queues(uring) : 0;
}
