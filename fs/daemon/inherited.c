/* inherited.c - records, resets and restores the inherited process state. See inherited.h. */
#include "fs/daemon/inherited.h"

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

/* The usual value of `ulimit -s`, from which glibc would otherwise take the size. */
#define THREAD_STACK_BYTES (8u << 20)
#define LAST_STANDARD_SIGNAL 31

static struct {
  char **arguments;
  sigset_t mask, ignored;
  gboolean is_closed[STDERR_FILENO + 1];
  GSList *descriptors; /* The open descriptors above standard error. */
} caller;

/* Without this, the next file that is opened would take the number of a closed descriptor. */
static void open_standard_descriptors(void) {
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
    caller.is_closed[fd] = fcntl(fd, F_GETFD) < 0;
    /* Standard input is write-only too, so that reading fails instead of yielding an empty value. */
    if (caller.is_closed[fd])
      (void)!open("/dev/null", O_WRONLY);
  }
}

static void list_descriptors(void) {
  DIR *dir = opendir("/proc/self/fd");
  if (dir == NULL)
    return;
  for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
    const int fd = atoi(entry->d_name);
    /* A descriptor with FD_CLOEXEC was opened by this process. */
    if (fd > STDERR_FILENO && fcntl(fd, F_GETFD) == 0)
      caller.descriptors = g_slist_prepend(caller.descriptors, GINT_TO_POINTER(fd));
  }
  closedir(dir);
}

static void set_thread_stack_size(void) {
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstacksize(&attributes, THREAD_STACK_BYTES);
  pthread_setattr_default_np(&attributes);
  pthread_attr_destroy(&attributes);
}

static void list_ignored_signals(void) {
  sigemptyset(&caller.ignored);
  for (int number = 1; number <= LAST_STANDARD_SIGNAL; number++) {
    struct sigaction action;
    if (number != SIGCHLD && sigaction(number, NULL, &action) == 0 && action.sa_handler == SIG_IGN)
      sigaddset(&caller.ignored, number);
  }
}

void qfs_inherited_reset(char **argv) {
  sigset_t none;
  caller.arguments = argv;
  open_standard_descriptors();
  list_descriptors();
  set_thread_stack_size();
  list_ignored_signals();
  /* While SIGCHLD is ignored, the kernel discards the exit status of every child. */
  signal(SIGCHLD, SIG_DFL);
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, &caller.mask);
}

void qfs_inherited_restore_dispositions(void) {
  for (int number = 1; number <= LAST_STANDARD_SIGNAL; number++)
    signal(number, qfs_inherited_ignores(number) ? SIG_IGN : SIG_DFL);
}

void qfs_inherited_restore(void) {
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
    if (caller.is_closed[fd])
      close(fd);
  qfs_inherited_restore_dispositions();
  sigprocmask(SIG_SETMASK, &caller.mask, NULL);
}

static void replace_descriptor(int fd, const char *path, int flags) {
  const int replacement = open(path, flags);
  if (replacement < 0)
    return;
  dup3(replacement, fd, flags & O_CLOEXEC);
  close(replacement);
}

void qfs_inherited_close_descriptors(void) {
  g_autofree char *arguments = g_strjoinv(" ", caller.arguments);
  replace_descriptor(STDIN_FILENO, "/dev/null", O_RDWR);
  replace_descriptor(STDOUT_FILENO, "/dev/null", O_RDWR);
  for (const GSList *l = caller.descriptors; l != NULL; l = l->next) {
    const int fd = GPOINTER_TO_INT(l->data);
    g_autofree char *pattern = g_strdup_printf("/fd/%d\\b", fd),
                    *path = g_strdup_printf("/proc/self/fd/%d", fd);
    /* The log and the certificates are opened again later, so their numbers must not pass to files
     * of the store. An O_PATH descriptor holds neither a lock nor the end of a pipe. */
    if (g_regex_match_simple(pattern, arguments, G_REGEX_RAW, 0))
      replace_descriptor(fd, path, O_PATH | O_CLOEXEC);
    else
      close(fd);
  }
}

gboolean qfs_inherited_ignores(int number) {
  return sigismember(&caller.ignored, number) == 1;
}
