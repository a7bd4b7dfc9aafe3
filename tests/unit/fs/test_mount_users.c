/* Tests that a mount is found when it exists only in another mount namespace, and that a
 * different mount with the same device number is not mistaken for it. */
#include "fs/daemon/mount_users.h"

#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

/* Mounts a tmpfs with the source "a b" on `dir` in a private mount namespace. It writes the
 * minor device number to `fd`, or 0 if mounting is not permitted, and waits to be killed. */
G_GNUC_NORETURN static void mount_apart(const char *dir, int fd) {
  struct stat st;
  guint number = 0;
  if (unshare(CLONE_NEWNS) == 0 && mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 &&
      mount("a b", dir, "tmpfs", 0, NULL) == 0 && stat(dir, &st) == 0)
    number = minor(st.st_dev);
  if (write(fd, &number, sizeof number) == sizeof number)
    pause();
  _exit(0);
}

static void same_mount_is_recognised_at_another_path(void) {
  g_autofree char *dir = g_dir_make_tmp("quorumfs-test-XXXXXX", NULL), *path = NULL;
  int ends[2];
  guint number = 0;
  g_assert_cmpint(pipe(ends), ==, 0);
  const pid_t child = fork();
  g_assert_cmpint(child, >=, 0);
  if (child == 0)
    mount_apart(dir, ends[1]);
  g_assert_cmpint(read(ends[0], &number, sizeof number), ==, sizeof number);
  if (number == 0) {
    g_test_skip(geteuid() != 0 ? "needs root" : "no mount namespace here");
  } else {
    g_assert_cmpint(qfs_mount_elsewhere(number, "another store", &path), ==, 0);
    g_assert_null(path);
    g_assert_cmpint(qfs_mount_elsewhere(number, "a b", &path), ==, child);
    g_assert_cmpstr(path, ==, dir);
  }
  kill(child, SIGKILL);
  waitpid(child, NULL, 0);
  close(ends[0]);
  close(ends[1]);
  rmdir(dir);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/mount-users/same-mount-is-recognised-at-another-path",
                  same_mount_is_recognised_at_another_path);
  return g_test_run();
}
