/* core.c - the log, the timer and the sequence numbers, which every module uses. */
#include "cluster/embedded/core/core.h"

void qfs_log(QfsCoordinator *c, GLogLevelFlags level, const char *format, ...) {
  va_list args;
  va_start(args, format);
  g_autofree char *line = g_strdup_vprintf(format, args);
  va_end(args);
  c->env->log(c->env, level, line);
}

void qfs_check_failed(const QfsCoordinator *c, const char *format, ...) {
  va_list args;
  va_start(args, format);
  g_autofree char *invariant = g_strdup_vprintf(format, args);
  va_end(args);
  g_autofree char *line =
      g_strdup_printf("internal error: assertion '%s' failed; please report this bug", invariant);
  c->env->log(c->env, G_LOG_LEVEL_CRITICAL, line);
}

void qfs_wake_at(QfsCoordinator *c, gint64 at_us) {
  if (c->wake_us != 0 && c->wake_us <= at_us)
    return;
  c->wake_us = at_us;
  c->env->wake_at(c->env, at_us);
}

guint64 qfs_next_seq(QfsCoordinator *c) {
  /* A sequence number uses the epoch of the current cluster view, which a majority of the nodes
   * has stored. A higher epoch that some node has promised is not used, because it may belong to
   * another coordinator. */
  c->last_seq = QFS_SEQ(c->view.epoch, ++c->counter);
  return c->last_seq;
}
