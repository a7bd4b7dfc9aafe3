/* last_invalidation.c - the watchdog's work before it aborts a connection. See last_invalidation.h. */
#include "fs/daemon/last_invalidation.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

/* A further child starts at this interval, because the earlier ones may be blocked. */
#define CHILD_INTERVAL_US 10000
/* The kernel refuses to read into a buffer that the largest WRITE would not fit. */
#define REQUEST_BYTES_MAX (2 << 20)

G_GNUC_NORETURN static void invalidate(int device, QfsInodeList *list) {
  struct {
    struct fuse_out_header header;
    struct fuse_notify_inval_inode_out inode;
  } message = {.header = {.len = sizeof message, .error = FUSE_NOTIFY_INVAL_INODE}};
  while ((message.inode.ino = qfs_inode_list_take(list)) != 0)
    if (write(device, &message, sizeof message) < 0 && errno != ENOENT)
      break;
  _exit(0);
}

/* Waits a millisecond for a request, and fails it. That frees the pages that it has locked. Returns FALSE if
 * the connection has ended. */
static gboolean refuse_request(int device) {
  static guint64 buffer[REQUEST_BYTES_MAX / sizeof(guint64)];
  struct pollfd readable = {.fd = device, .events = POLLIN};
  poll(&readable, 1, 1);
  if (read(device, buffer, sizeof buffer) < 0)
    return errno != ENODEV;
  const struct fuse_in_header *request = (const void *)buffer;
  const struct fuse_out_header reply = {
      .len = sizeof reply, .error = -ENOTCONN, .unique = request->unique};
  /* The kernel rejects the reply to a request that needs none. */
  return write(device, &reply, sizeof reply) > 0 || errno != ENODEV;
}

void qfs_last_invalidation_run(int device, QfsInodeList *list) {
  const gint64 began_us = g_get_monotonic_time();
  gint64 child_at_us = began_us;
  fcntl(device, F_SETFL, O_NONBLOCK);
  while (refuse_request(device) && g_get_monotonic_time() < began_us + QFS_LAST_INVALIDATION_US) {
    if (child_at_us > began_us && waitpid(-1, NULL, WNOHANG) < 0)
      return; /* Every child has ended. */
    if (g_get_monotonic_time() < child_at_us)
      continue;
    child_at_us = g_get_monotonic_time() + CHILD_INTERVAL_US;
    if (fork() == 0)
      invalidate(device, list);
  }
}
