/* reply.c - formats the replies of a session.
 *
 * A reply is ASCII, because some libraries end a line at characters such as U+2028.
 */
#include "fs/cli/session/session_private.h"

#include "fs/cli/common/output.h"
#include "fs/util/exit_status.h"
#include "storage/record/decimal.h"

#include <string.h>

/* Appends the members before the entries. Those of a plain get are written directly, because Jansson would take
 * longer than the get. */
static void append_head(GString *out, json_t *id, int status) {
  const gboolean is_plain_id = id == NULL || (json_is_integer(id) && json_integer_value(id) >= 0);
  if (status == CLI_OK && json_object_size(cli_run.reply) == 0 && is_plain_id) {
    if (id != NULL) {
      g_string_append(out, "\"id\":");
      g_string_append(out, qfs_decimal((guint64)json_integer_value(id), &(QfsDecimal){0}));
      g_string_append_c(out, ',');
    }
    g_string_append(out, "\"status\":0");
    return;
  }
  g_autoptr(json_t) head = json_pack("{sO*si}", "id", id, "status", status);
  json_object_update(head, cli_run.reply);
  json_object_del(head, "command");
  qfs_json_append(out, head, JSON_COMPACT | JSON_ENSURE_ASCII | JSON_EMBED);
}

static void append_entries(GString *out, const char *lines, gsize len) {
  g_string_append(out, ",\"entries\":[");
  const gsize start = out->len;
  g_string_append_len(out, lines, (gssize)(len > 0 ? len - strlen("\n") : 0));
  for (char *at = out->str + start; (at = strchr(at, '\n')) != NULL;)
    *at = ',';
  g_string_append_c(out, ']');
}

void session_append_reply(GString *out, const json_t *request, int status, const char *lines,
                          gsize len) {
  g_string_append_c(out, '{');
  append_head(out, json_object_get(request, "id"), status);
  if (lines != NULL)
    append_entries(out, lines, len);
  g_string_append(out, "}\n");
}
