/* history.c - the parts of `status` and `status.json` that describe automatic and named
 * snapshots. */
#include "fs/control/control_private.h"
#include "fs/control/status/format.h"
#include "fs/util/printable.h"
#include "fs/util/snapshot_name.h"

static void append_history(GString *out, const QfsEngineStatus *status) {
  const QfsMoment *oldest = NULL;
  guint n = 0;
  for (guint i = status->moments->len; i-- > 0;)
    if (g_array_index(status->moments, QfsMoment, i).name == NULL) {
      oldest = &g_array_index(status->moments, QfsMoment, i);
      n++;
    }
  if (oldest == NULL) {
    g_string_append_printf(out, "history    %s\n",
                           status->history_s == 0 ? "none is kept (history=0)" : "no moment yet");
    return;
  }
  g_autofree char *since = qfs_moment_time_text(oldest->time_s),
                  *room = status_size_text(status->history_room);
  g_string_append_printf(out, "history    %u moment%s since %s; %s, free when needed\n", n,
                         n == 1 ? "" : "s", since, room);
}

void control_append_past(GString *out, const QfsEngineStatus *status, gboolean with_names) {
  if (status->moments == NULL) {
    g_string_append(out, "history    not known yet\n");
    return;
  }
  append_history(out, status);
  g_autoptr(GString) lines = g_string_new(NULL);
  guint n = 0;
  for (guint i = 0; i < status->moments->len; i++) {
    const QfsMoment *moment = &g_array_index(status->moments, QfsMoment, i);
    n += moment->name != NULL;
    if (moment->name == NULL || !with_names)
      continue;
    g_autofree char *time = qfs_moment_time_text(moment->time_s),
                    *room = status_size_text(moment->room), *name = g_strdup(moment->name);
    g_string_append_printf(lines, "           %s  %9s  %s\n", time, room,
                           g_strdelimit(qfs_printable(name), "\n\t", '?'));
  }
  g_autofree char *room = status_size_text(status->snapshots_room);
  if (n > 0)
    g_string_append_printf(out, "snapshots  %u; they keep %s that was replaced or deleted\n%s", n,
                           room, lines->str);
}

void control_add_past(JsonBuilder *json, const QfsEngineStatus *status, gboolean with_names) {
  status_add_number(json, "history_s", status->history_s);
  status_add_number(json, "history_bytes", status->history_room);
  status_add_number(json, "snapshots_bytes", status->snapshots_room);
  status_add_flag(json, "past_collecting", status->past_is_collecting);
  status_add_text(json, "past_waits_for", status->quorum ? NULL : "a quorum");
  json_builder_set_member_name(json, "moments");
  json_builder_begin_array(json);
  for (guint i = 0; with_names && status->moments != NULL && i < status->moments->len; i++) {
    const QfsMoment *moment = &g_array_index(status->moments, QfsMoment, i);
    g_autofree char *time = qfs_moment_time_text(moment->time_s),
                    *name = moment->name != NULL ? g_utf8_make_valid(moment->name, -1) : NULL;
    json_builder_begin_object(json);
    status_add_text(json, "time", time);
    status_add_text(json, "snapshot", name);
    status_add_number(json, "bytes", moment->room);
    json_builder_end_object(json);
  }
  json_builder_end_array(json);
}
