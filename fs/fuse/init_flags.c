/* init_flags.c - requests the flags of INIT that depend on the version of libfuse. */
#include "fs/fuse/init_flags.h"
#include "fs/fuse/sharing.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/socket.h>
#include <unistd.h>

/* Bits of the flags2 field of INIT. A kernel ignores those that it does not know. */
#define DIRECT_IO_ALLOW_MMAP (1u << (36 - 32))
#define HAS_SYNCFS (1u << (44 - 32))

typedef struct {
  struct fuse_out_header header;
  struct fuse_init_out init;
} Reply;

void qfs_init_flags_refuse(struct fuse_conn_info *conn) {
#ifdef FUSE_CAP_HANDLE_KILLPRIV_V2
  conn->want &= ~(unsigned)FUSE_CAP_HANDLE_KILLPRIV_V2;
#endif
#ifdef FUSE_CAP_OVER_IO_URING
  conn->want &= ~(unsigned)FUSE_CAP_OVER_IO_URING;
#endif
}

/* Has libfuse serve `request` while a socket takes the place of the device. Returns FALSE if there is no
 * reply. */
static gboolean capture_reply(QfsFs *fs, const struct fuse_buf *request, Reply *out) {
  const struct fuse_in_header *header = request->mem;
  const int fd = fuse_session_fd(fs->se), device = fcntl(fd, F_DUPFD_CLOEXEC, 0);
  int ends[2];
  if (device < 0)
    return FALSE;
  /* ThreadSanitizer does not follow fcntl, and would forget that the device orders a reply before
   * the next request. */
  dup3(fd, device, O_CLOEXEC);
  gboolean found = FALSE;
  if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) == 0) {
    dup3(ends[1], fd, O_CLOEXEC);
    fuse_session_process_buf(fs->se, request);
    dup3(device, fd, O_CLOEXEC);
    /* Other messages are notifications, which mean nothing to the kernel before INIT. */
    while (!found && read(ends[0], out, sizeof *out) > 0)
      found = out->header.unique == header->unique;
    close(ends[0]);
    close(ends[1]);
  }
  close(device);
  return found;
}

int qfs_init_flags_serve(QfsFs *fs, const struct fuse_buf *request) {
  Reply reply = {0};
  if (!capture_reply(fs, request, &reply))
    return errno;
  if (fs->sharing->clears_setid)
    reply.init.flags |= FUSE_HANDLE_KILLPRIV_V2;
  if (reply.init.flags & FUSE_INIT_EXT)
    reply.init.flags2 |= DIRECT_IO_ALLOW_MMAP | HAS_SYNCFS;
  reply.header.len = MIN(reply.header.len, sizeof reply);
  /* ENOENT means that the filesystem was unmounted meanwhile. */
  return write(fuse_session_fd(fs->se), &reply, reply.header.len) > 0 || errno == ENOENT ? 0
                                                                                         : errno;
}
