/* init_flags.c - requests the flags of INIT that depend on the version of libfuse. */
#include "fs/fuse/init_flags.h"
#include "fs/fuse/sharing.h"

#include <linux/fuse.h>
#include <sys/uio.h>
#include <unistd.h>

#if defined(FUSE_CAP_DIRECT_IO_ALLOW_MMAP) && defined(FUSE_CAP_HANDLE_KILLPRIV_V2)

void qfs_init_flags_install(QfsFs *fs) {}

void qfs_init_flags_request(const QfsFs *fs, struct fuse_conn_info *conn) {
  conn->want |= conn->capable & FUSE_CAP_DIRECT_IO_ALLOW_MMAP;
  if (fs->sharing->clears_setid)
    conn->want |= conn->capable & FUSE_CAP_HANDLE_KILLPRIV_V2;
  else
    conn->want &= ~(unsigned)FUSE_CAP_HANDLE_KILLPRIV_V2;
#ifdef FUSE_CAP_OVER_IO_URING
  conn->want &= ~(unsigned)FUSE_CAP_OVER_IO_URING;
#endif
}

#else

void qfs_init_flags_request(const QfsFs *fs, struct fuse_conn_info *conn) {}

/* A bit of the flags2 field of INIT. */
#define DIRECT_IO_ALLOW_MMAP (1u << (36 - 32))

static void add_flags(QfsFs *fs, const struct fuse_out_header *header, const struct iovec *body) {
  struct fuse_init_out *init = body->iov_base;
  if (header->error != 0 || body->iov_len != sizeof *init)
    return;
  if (fs->sharing->clears_setid)
    init->flags |= FUSE_HANDLE_KILLPRIV_V2;
  if (init->flags & FUSE_INIT_EXT)
    init->flags2 |= DIRECT_IO_ALLOW_MMAP;
}

static ssize_t write_reply(int fd, struct iovec *iov, int count, void *user_data) {
  QfsFs *fs = user_data;
  const struct fuse_out_header *header = iov[0].iov_base;
  /* Notifications have a request ID of 0. The first message with another ID is the reply to
   * INIT, because the kernel sends no other request before that reply. */
  if (g_atomic_int_get(&fs->init_answered) || header->unique == 0)
    return writev(fd, iov, count);
  g_atomic_int_set(&fs->init_answered, 1);
  if (count == 2)
    add_flags(fs, header, &iov[1]);
  return writev(fd, iov, count);
}

static ssize_t read_request(int fd, void *buffer, size_t len, void *user_data) {
  return read(fd, buffer, len);
}

void qfs_init_flags_install(QfsFs *fs) {
  const struct fuse_custom_io io = {.writev = write_reply, .read = read_request};
  const int result = fuse_session_custom_io(fs->se, &io, fuse_session_fd(fs->se));
  if (result == 0)
    return;
  g_warning("cannot install custom I/O handlers in libfuse, so mmap with MAP_SHARED will fail on "
            "files that another process is overwriting: %s",
            g_strerror(-result));
}

#endif
