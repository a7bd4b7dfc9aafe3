/* incomplete.c - reports the files that lack changes which were made through a mapping. */
#include "fs/control/control_private.h"
#include "fs/util/printable.h"

#define NAMES_MAX 20

static char **report(const QfsControl *control, gboolean with_names, guint *out_files,
                     guint *out_unrecorded) {
  *out_files = *out_unrecorded = 0;
  if (control->hooks.incomplete == NULL)
    return g_new0(char *, 1);
  return control->hooks.incomplete(with_names ? NAMES_MAX : 0, out_files, out_unrecorded,
                                   control->user_data);
}

void control_append_incomplete(GString *out, const QfsControl *control, gboolean with_names) {
  guint files, unrecorded;
  g_auto(GStrv) paths = report(control, with_names, &files, &unrecorded);
  if (files == 0)
    return;
  g_string_append_printf(
      out,
      "warning    %u file%s incomplete, because the store has refused changes to a "
      "mapping; write %s again or delete %s\n",
      files, files == 1 ? " is" : "s are", files == 1 ? "it" : "them", files == 1 ? "it" : "them");
  for (char **path = paths; *path != NULL; path++) {
    g_string_append_printf(out, "%*s", STATUS_LABEL_WIDTH, "");
    qfs_printable_escape(out, *path, "");
    g_string_append_c(out, '\n');
  }
}

void control_add_incomplete(json_t *json, const QfsControl *control, gboolean with_names) {
  guint files, unrecorded;
  g_auto(GStrv) paths = report(control, with_names, &files, &unrecorded);
  status_add_number(json, "incomplete_files", files);
  status_add_number(json, "unstored_files", unrecorded);
  json_t *names = json_array();
  for (char **path = paths; *path != NULL; path++)
    json_array_append_new(names, qfs_json_string(*path));
  json_object_set_new(json, "incomplete_names", names);
}
