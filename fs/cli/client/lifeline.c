/* lifeline.c - see lifeline.h. */
#include "fs/cli/client/lifeline.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

gboolean lock_lifeline_open(LockLifeline *out, int locked_fd) {
  int ends[2];
  struct stat held;
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0 || fstat(ends[0], &held) != 0)
    return FALSE;
  *out = (LockLifeline){.held = ends[0], .watched = ends[1], .held_ino = held.st_ino};
  _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof locked_fd)] = {0};
  const struct msghdr message = {.msg_iov = &(struct iovec){&(char){0}, 1},
                                 .msg_iovlen = 1,
                                 .msg_control = control,
                                 .msg_controllen = sizeof control};
  struct cmsghdr *header = CMSG_FIRSTHDR(&message);
  *header = (struct cmsghdr){
      .cmsg_len = CMSG_LEN(sizeof locked_fd), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
  memcpy(CMSG_DATA(header), &locked_fd, sizeof locked_fd);
  return sendmsg(out->watched, &message, 0) == 1;
}

int lock_lifeline_copy_locked_fd(int held) {
  int fd = -1;
  _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof fd)] = {0};
  struct msghdr message = {.msg_iov = &(struct iovec){&(char){0}, 1},
                           .msg_iovlen = 1,
                           .msg_control = control,
                           .msg_controllen = sizeof control};
  const struct cmsghdr *header =
      recvmsg(held, &message, MSG_PEEK | MSG_DONTWAIT | MSG_CMSG_CLOEXEC) == 1
          ? CMSG_FIRSTHDR(&message)
          : NULL;
  if (header != NULL && header->cmsg_level == SOL_SOCKET && header->cmsg_type == SCM_RIGHTS)
    memcpy(&fd, CMSG_DATA(header), sizeof fd);
  return fd;
}

gboolean lock_lifeline_await_end(const LockLifeline *lifeline, int timeout_ms) {
  int ready;
  do
    ready = poll(&(struct pollfd){.fd = lifeline->watched}, 1, timeout_ms);
  while (ready < 0 && errno == EINTR);
  return ready > 0;
}
