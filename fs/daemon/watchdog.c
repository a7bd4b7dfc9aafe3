/* watchdog.c - the watchdog process, which aborts the FUSE connection when the daemon dies. See
 * watchdog.h. */
#include "fs/daemon/watchdog.h"

#include "fs/daemon/last_invalidation.h"
#include "fs/daemon/remount.h"
#include "storage/os/process.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <unistd.h>

/* The wait for queued requests ends if their number does not fall for this long. */
#define STALL_PER_REQUEST_US (100 * 1000)
#define STALL_MAX_US (10 * G_USEC_PER_SEC)
#define POLL_US (10 * 1000)

/* Opens a fusectl file of a FUSE connection. Returns -1 if the file is inaccessible. The descriptor
 * stays bound to this connection: after the connection has ended, a read or write has no effect,
 * even if another mount reuses the device number. */
static int open_connection_file(guint minor, const char *file, int flags) {
  g_autofree char *name = g_strdup_printf("%u/%s", minor, file);
  g_autofree char *path = g_build_filename("/sys/fs/fuse/connections", name, NULL);
  int fd = open(path, flags | O_CLOEXEC);
  if (fd >= 0 || errno != ENOENT)
    return fd;
  /* Containers often do not have fusectl mounted. Root can access it through a detached mount. */
  int context = fsopen("fusectl", FSOPEN_CLOEXEC);
  if (context < 0)
    return -1;
  int mount = fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0
                  ? fsmount(context, FSMOUNT_CLOEXEC, 0)
                  : -1;
  fd = mount >= 0 ? openat(mount, name, flags | O_CLOEXEC) : -1;
  if (mount >= 0)
    close(mount);
  close(context);
  return fd;
}

static int open_abort(guint minor) {
  return open_connection_file(minor, "abort", O_WRONLY);
}

/* Returns 0 if the number is not available. The file cannot be rewound, so each call opens it. */
static gint64 count_unanswered(guint minor) {
  char text[24] = "";
  const int fd = open_connection_file(minor, "waiting", O_RDONLY);
  if (fd < 0)
    return 0;
  const gboolean is_read = read(fd, text, sizeof text - 1) > 0;
  close(fd);
  return is_read ? g_ascii_strtoll(text, NULL, 10) : 0;
}

void qfs_watchdog_await_queued_pages(guint minor) {
  struct utsname names;
  if (uname(&names) == 0 && strverscmp(names.release, "6.16") >= 0)
    return;
  gint64 fewest = G_MAXINT64, until_us = 0;
  for (gint64 count; (count = count_unanswered(minor)) > 0; g_usleep(POLL_US)) {
    if (count < fewest) {
      fewest = count;
      until_us = g_get_monotonic_time() + MIN(count * STALL_PER_REQUEST_US, STALL_MAX_US);
    } else if (g_get_monotonic_time() > until_us) {
      return;
    }
  }
}

/* --- the watchdog process --- */

/* A one-byte socket message that carries a file descriptor. */
typedef struct {
  struct msghdr header;
  struct iovec data;
  char byte;
  _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
} FdMessage;

static void fd_message_init(FdMessage *message) {
  *message = (FdMessage){.byte = 0};
  message->data = (struct iovec){&message->byte, 1};
  message->header = (struct msghdr){.msg_iov = &message->data,
                                    .msg_iovlen = 1,
                                    .msg_control = message->control,
                                    .msg_controllen = sizeof message->control};
}

static gboolean send_descriptor(int channel, int fd) {
  FdMessage message;
  fd_message_init(&message);
  struct cmsghdr *part = CMSG_FIRSTHDR(&message.header);
  *part = (struct cmsghdr){
      .cmsg_len = CMSG_LEN(sizeof fd), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
  memcpy(CMSG_DATA(part), &fd, sizeof fd);
  return sendmsg(channel, &message.header, MSG_NOSIGNAL) == 1;
}

/* Receives a file descriptor from `channel`. Returns -1 if the sender closed the channel. */
static int receive_descriptor(int channel) {
  FdMessage message;
  fd_message_init(&message);
  int fd = -1;
  const gboolean is_there = recvmsg(channel, &message.header, 0) == 1;
  const struct cmsghdr *part = is_there ? CMSG_FIRSTHDR(&message.header) : NULL;
  if (part != NULL && part->cmsg_type == SCM_RIGHTS)
    memcpy(&fd, CMSG_DATA(part), sizeof fd);
  return fd;
}

G_GNUC_NORETURN static void watch(int channel, pid_t parent, QfsInodeList *inodes) {
  sigset_t set;
  sigfillset(&set);
  sigprocmask(SIG_SETMASK, &set, NULL);
  setsid();
  prctl(PR_SET_NAME, "qfs-watcher");
  prctl(PR_SET_PDEATHSIG, SIGUSR1);
  dup2(channel, STDIN_FILENO);
  syscall(SYS_close_range, 1U, UINT_MAX, 0U);
  const int abort_fd = receive_descriptor(STDIN_FILENO);
  if (abort_fd < 0)
    _exit(0);
  const int device = receive_descriptor(STDIN_FILENO);
  const int listens_at = receive_descriptor(STDIN_FILENO);
  dup2(abort_fd, STDIN_FILENO);
  close(abort_fd);
  sigemptyset(&set);
  sigaddset(&set, SIGUSR1);
  int number = 0;
  if (getppid() == parent)
    while (sigwait(&set, &number) != 0)
      ;
  shutdown(listens_at, SHUT_RDWR);
  if (device >= 0 && inodes != NULL)
    qfs_last_invalidation_run(device, inodes);
  while (write(STDIN_FILENO, "1", 1) < 0 && errno == EINTR)
    ;
  _exit(0);
}

QfsWatchdog qfs_watchdog_start(void) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
    return (QfsWatchdog){.channel = -1};
  const pid_t parent = getpid();
  QfsInodeList *inodes = qfs_inode_list_new();
  const pid_t child = fork();
  if (child == 0)
    watch(ends[1], parent, inodes);
  close(ends[1]);
  return (QfsWatchdog){.process = child, .channel = ends[0], .inodes = inodes};
}

gboolean qfs_watchdog_watch(QfsWatchdog *watchdog, const QfsOwnMount *own, int listens_at) {
  const int fd = own->minor != 0 && watchdog->process > 0 ? open_abort(own->minor) : -1;
  const gboolean ok = fd >= 0 && send_descriptor(watchdog->channel, fd) &&
                      send_descriptor(watchdog->channel, own->device) &&
                      (listens_at < 0 || send_descriptor(watchdog->channel, listens_at));
  if (fd >= 0)
    close(fd);
  if (watchdog->channel >= 0)
    close(watchdog->channel);
  watchdog->channel = -1;
  if (!ok)
    qfs_watchdog_finish(watchdog);
  return ok;
}

void qfs_watchdog_finish(QfsWatchdog *watchdog) {
  if (watchdog->channel >= 0 || watchdog->process <= 0)
    return;
  if (waitpid(watchdog->process, NULL, WNOHANG) == 0 && kill(watchdog->process, SIGUSR1) == 0)
    waitpid(watchdog->process, NULL, 0);
  watchdog->process = 0;
}

/* --- cleaning up when the watchdog was killed too --- */

static gboolean is_mount_of(guint minor, int daemon) {
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  for (guint i = 0; i < mounts->len; i++) {
    const QfsMount *mount = g_ptr_array_index(mounts, i);
    if (mount->minor == minor && qfs_remount_daemon(mount) == daemon)
      return TRUE;
  }
  return FALSE;
}

/* Device numbers are reused, so only a check after the open shows whose connection the file controls. */
static void abort_connection(guint minor, int daemon) {
  int fd = open_abort(minor);
  if (fd < 0)
    return;
  const gboolean is_ours = is_mount_of(minor, daemon);
  /* A watchdog that is still alive needs the connection for this long. */
  g_usleep(QFS_LAST_INVALIDATION_US);
  if (is_ours && write(fd, "1", 1) != 1)
    g_debug("cannot abort FUSE connection %u: %s", minor, g_strerror(errno));
  close(fd);
}

void qfs_watchdog_abort_dead_mounts(void) {
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  for (guint i = 0; i < mounts->len; i++) {
    const QfsMount *mount = g_ptr_array_index(mounts, i);
    const int daemon = qfs_remount_daemon(mount);
    if (daemon > 0 && qfs_process_is_exiting(daemon))
      abort_connection(mount->minor, daemon);
  }
}
