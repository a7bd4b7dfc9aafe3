/* exiting_process.c - see exiting_process.h. */
#include "storage/files/exiting_process.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

/* /proc/PID/status, or the same file of one of its threads. NULL: it has ended. */
static char *read_status(int pid, const char *thread) {
  g_autofree char *path = thread != NULL ? g_strdup_printf("/proc/%d/task/%s/status", pid, thread)
                                         : g_strdup_printf("/proc/%d/status", pid);
  char *text = NULL;
  return pid > 0 && g_file_get_contents(path, &text, NULL, NULL) ? text : NULL;
}

static gboolean has_ended(const char *status) {
  const char *state = strstr(status, "\nState:\t");
  return state != NULL && strchr("ZX", state[strlen("\nState:\t")]) != NULL;
}

/* It does not return to its program from the system call that it is in. */
static gboolean is_killed(const char *status) {
  const char *pending = strstr(status, "\nSigPnd:\t");
  return pending != NULL &&
         (g_ascii_strtoull(pending + strlen("\nSigPnd:\t"), NULL, 16) >> (SIGKILL - 1) & 1) != 0;
}

/* FALSE: its name does not tell. */
static gboolean tells_node(const char *status, guint *out_node) {
  return sscanf(status, "Name:\tqfs-%*5[a-z]-%u", out_node) == 1 && *out_node <= 64;
}

gboolean qfs_process_is_dying(int pid) {
  g_autofree char *status = read_status(pid, NULL);
  return status != NULL && (has_ended(status) || is_killed(status));
}

gboolean qfs_process_is_dying_at(int pid, guint64 *out_nodes) {
  g_autofree char *path = g_strdup_printf("/proc/%d/task", pid);
  g_autoptr(GDir) threads = qfs_process_is_dying(pid) ? g_dir_open(path, 0, NULL) : NULL;
  const char *thread = NULL;
  guint64 nodes = 0;
  if (threads == NULL)
    return FALSE;
  while ((thread = g_dir_read_name(threads)) != NULL) {
    g_autofree char *status = read_status(pid, thread);
    if (status == NULL || has_ended(status))
      continue;
    guint node = 0;
    if (!is_killed(status) || !tells_node(status, &node))
      return FALSE;
    if (node != 0)
      nodes |= G_GUINT64_CONSTANT(1) << (node - 1);
  }
  *out_nodes = nodes;
  return TRUE;
}

guint64 qfs_pid_namespace(void) {
  struct stat st;
  return stat("/proc/self/ns/pid", &st) == 0 ? st.st_ino : 0;
}
