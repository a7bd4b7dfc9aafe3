/* retention.c - the retention policy for automatic snapshots, and lookups in lists of snapshots. */
#include "cluster/retention.h"

static void moment_clear(gpointer moment) {
  g_free(((QfsMoment *)moment)->name);
}

GArray *qfs_moments_new(void) {
  GArray *moments = g_array_new(FALSE, FALSE, sizeof(QfsMoment));
  g_array_set_clear_func(moments, moment_clear);
  return moments;
}

void qfs_moments_add(GArray *moments, const QfsMoment *moment) {
  QfsMoment copy = *moment;
  copy.name = g_strdup(moment->name);
  g_array_append_val(moments, copy);
}

/* The age of a snapshot counts from the time of the next snapshot. Otherwise the last state
 * before a quiet weekend would expire with the first change on Monday, which may be the mistake
 * that the user wants to undo. */
gboolean qfs_moment_is_worth_keeping(gint64 from_s, gint64 until_s, gint64 now_s, guint history_s) {
  const gint64 age_s = now_s - until_s;
  if (age_s >= history_s)
    return FALSE;
  if (age_s < 600)
    return TRUE;
  const gint64 every_s = age_s < 3600 ? 60 : 3600;
  return (from_s + every_s - 1) / every_s * every_s < until_s;
}

const QfsMoment *qfs_moments_at(const GArray *moments, gint64 time_s) {
  for (guint i = moments->len; i-- > 0;)
    if (g_array_index(moments, QfsMoment, i).time_s <= time_s)
      return &g_array_index(moments, QfsMoment, i);
  return NULL;
}

const QfsMoment *qfs_moments_named(const GArray *moments, const char *name) {
  for (guint i = 0; i < moments->len; i++)
    if (g_strcmp0(g_array_index(moments, QfsMoment, i).name, name) == 0)
      return &g_array_index(moments, QfsMoment, i);
  return NULL;
}
