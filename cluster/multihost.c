/* multihost.c - the boot-time clock, and the status structure of a multi-host store. */
#include "cluster/multihost.h"

#include <time.h>

gint64 qfs_boottime_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_BOOTTIME, &now);
  return (gint64)now.tv_sec * G_USEC_PER_SEC + now.tv_nsec / 1000;
}

static void member_clear(gpointer data) {
  QfsMemberStatus *member = data;
  g_free(member->endpoint);
  g_free(member->version);
  g_free(member->fault);
}

static void host_clear(gpointer data) {
  QfsHostStatus *host = data;
  g_free(host->name);
  g_free(host->version);
}

QfsMultihostStatus *qfs_multihost_status_new(void) {
  QfsMultihostStatus *status = g_new0(QfsMultihostStatus, 1);
  status->members = g_array_new(FALSE, TRUE, sizeof(QfsMemberStatus));
  status->hosts = g_array_new(FALSE, TRUE, sizeof(QfsHostStatus));
  g_array_set_clear_func(status->members, member_clear);
  g_array_set_clear_func(status->hosts, host_clear);
  return status;
}

void qfs_multihost_status_free(QfsMultihostStatus *status) {
  if (status == NULL)
    return;
  g_array_unref(status->members);
  g_array_unref(status->hosts);
  g_free(status->last_fault);
  g_free(status->bucket_fault);
  g_free(status->warning);
  g_free(status);
}

void qfs_multihost_status_warn(QfsMultihostStatus *status, const char *format, ...) {
  GString *text = g_string_new(status->warning);
  va_list arguments;
  va_start(arguments, format);
  g_string_append_vprintf(g_string_append(text, text->len > 0 ? "; " : ""), format, arguments);
  va_end(arguments);
  g_free(status->warning);
  status->warning = g_string_free(text, FALSE);
}
