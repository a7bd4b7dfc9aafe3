/* otherprotocol.c - an LD_PRELOAD library that gives a command's requests the number of another protocol. */
#include "fs/protocol/rpc_message.h"

#include <stdarg.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static const guint32 other = QFS_RPC_PROTOCOL + 1;

static gboolean is_request(const void *bytes, size_t len) {
  QfsRpcMessageHead head;
  if (len < sizeof head)
    return FALSE;
  memcpy(&head, bytes, sizeof head);
  return head.protocol == QFS_RPC_PROTOCOL && head.length == len;
}

ssize_t pwrite(int fd, const void *bytes, size_t len, off_t offset) {
  const size_t replaced = is_request(bytes, len) ? sizeof other : 0;
  const struct iovec parts[] = {{(void *)&other, replaced},
                                {(char *)bytes + replaced, len - replaced}};
  return pwritev(fd, parts, 2, offset);
}

int ioctl(int fd, unsigned long command, ...) {
  va_list args;
  va_start(args, command);
  QfsRpcPiece *piece = va_arg(args, QfsRpcPiece *);
  va_end(args);
  if (command == QFS_IOCTL_RPC_SEND && is_request(piece->bytes, piece->len))
    memcpy(piece->bytes, &other, sizeof other);
  return (int)syscall(SYS_ioctl, fd, command, piece);
}
