/* inotify_event.c - see inotify_event.h. */
#include "fs/cli/put/inotify_event.h"

#include "fs/cli/history/common/compare.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

/* A program is left alone, because it could not be started while it is open. The mode that counts is that
 * of the very file that is opened, which may be from a later put. */
void cli_raise_inotify_event(const CliPath *found) {
  g_auto(CliFd) file = cli_open_below(found->store->root, found->key, O_PATH);
  struct stat st;
  if (file < 0 || fstat(file, &st) != 0 || !S_ISREG(st.st_mode) || (st.st_mode & 0111) != 0)
    return;
  g_autofree char *same_file = qfs_descriptor_path(file);
  cli_fd_close(open(same_file, O_WRONLY | O_NONBLOCK | O_CLOEXEC));
}

/* The caller may be waiting for the end of a pipe or for a lock, so the child must not hold those. */
static void close_all_but(int one, int other) {
  const guint low = (guint)MIN(one, other), high = (guint)MAX(one, other);
  if (low > 0)
    close_range(0, low - 1, 0);
  close_range(low + 1, high - 1, 0);
  close_range(high + 1, G_MAXUINT, 0);
}

/* A child does the work, because no signal ends the wait for a directory's lock. */
void cli_raise_inotify_event_until(const CliPath *found, gint64 until_us) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0)
    return;
  const pid_t child = fork();
  if (child == 0) {
    close_all_but(found->store->root, ends[1]);
    cli_raise_inotify_event(found);
    _exit(0);
  }
  close(ends[1]);
  const gint64 wait_ms = (until_us - g_get_monotonic_time()) / 1000;
  struct pollfd end = {.fd = ends[0], .events = POLLIN};
  if (child > 0 && poll(&end, 1, (int)CLAMP(wait_ms, 0, G_MAXINT)) > 0)
    waitpid(child, NULL, 0);
  close(ends[0]);
}
