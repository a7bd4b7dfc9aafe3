/* join.c - runs the requests that a client has sent ahead as one, which saves their round trips.
 *
 * Only requests of one kind that already wait in the buffer are joined. Their client has sent them all before any
 * reply, so it cannot tell when each has run, and each has the result that it would have in turn:
 *
 * - Gets of single keys become one live scan, which resolves each path anew and in their order. If a get has
 *   several keys, all of them read one point in time.
 * - Transactions become one, as long as their keys ascend within one directory. Deletions do not, because they would
 *   share one time, by which `undelete` orders them.
 *
 * The lines are only inspected until they have succeeded. After any definite failure, they run one by one. An
 * unknown outcome is that of each line.
 */
#include "fs/cli/common/output.h"
#include "fs/cli/session/session_private.h"
#include "fs/cli/tree/transaction.h"
#include "fs/util/exit_status.h"

#include <string.h>

/* The most keys of the gets that are joined. */
#define JOINED_KEYS_MAX 256

typedef struct {
  GPtrArray *requests;
  GArray *ends;              /* For each request, the number of keys or entries up to its last. */
  GPtrArray *keys, *entries; /* Of gets and of transactions. One of them stays empty. */
  gsize len;                 /* The bytes of the lines. */
} Group;

static void group_clear(Group *group) {
  g_ptr_array_unref(group->requests);
  g_array_unref(group->ends);
  g_ptr_array_unref(group->keys);
  g_ptr_array_unref(group->entries);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Group, group_clear)

/* ---- Gathering ---- */

/* The daemon orders the timestamps and events of a transaction by the numbers of the directories, and then
 * by name. Only ascending names of one directory are therefore sure to keep the order of their lines. */
static gboolean keeps_order(const CliEntry *earlier, const CliEntry *later) {
  return qfs_keys_are_siblings(earlier->key, later->key) && strcmp(earlier->key, later->key) < 0;
}

/* A time to live that ends before the reply would make the outcome of the whole group unknown. */
static gboolean may_join_last_entry(const GPtrArray *entries) {
  const guint n = entries->len;
  const CliEntry *last = entries->pdata[n - 1];
  if (last->type != CLI_ENTRY_VALUE || last->action.ttl_ms != 0 ||
      last->action.kind == QFS_KEY_DELETE)
    return FALSE;
  return (n == 1 || keeps_order(entries->pdata[n - 2], last)) && cli_txn_check_limits(entries);
}

static gboolean add_get(const Session *session, Group *group, const json_t *request) {
  const guint before = group->keys->len;
  if (group->entries->len > 0 || session_is_recursive(request) ||
      !session_add_keys(session, request, group->keys))
    return FALSE;
  /* DIR itself has no line if it is missing. */
  for (guint i = before; i < group->keys->len; i++)
    if (strcmp(group->keys->pdata[i], ".") == 0)
      return FALSE;
  return group->keys->len <= JOINED_KEYS_MAX;
}

static gboolean add_txn(const Session *session, Group *group, const json_t *request) {
  int top_mode;
  return group->keys->len == 0 &&
         session_add_entries(session, request, may_join_last_entry, group->entries, &top_mode) &&
         top_mode < 0;
}

/* Returns FALSE, and leaves the group as it was, if the request cannot join it. */
static gboolean join(const Session *session, Group *group, json_t *request) {
  if (!session_check_request(session, request))
    return FALSE;
  const gboolean is_get = session_is_get(request);
  GPtrArray *items = is_get ? group->keys : group->entries;
  const guint before = items->len;
  const gboolean is_added =
      is_get ? add_get(session, group, request) : add_txn(session, group, request);
  if (!is_added || items->len == before) {
    g_ptr_array_set_size(items, (gint)before);
    return FALSE;
  }
  g_ptr_array_add(group->requests, json_incref(request));
  g_array_append_val(group->ends, items->len);
  return TRUE;
}

static void gather(const Session *session, Group *group, const char *text, gsize len) {
  for (const char *end; (end = memchr(text + group->len, '\n', len - group->len)) != NULL;) {
    const gsize line_end = (gsize)(end + 1 - text);
    g_autoptr(json_t) request = cli_json_parse_line(text + group->len, line_end - group->len, NULL);
    if (request == NULL || !join(session, group, request))
      break;
    group->len = line_end;
  }
  session_forget_result();
}

/* ---- Running ---- */

static gboolean run_gets(Session *session, const Group *group, GString *out) {
  g_autoptr(GString) lines = g_string_new(NULL);
  const QfsScanOptions options = {.is_live = group->keys->len == group->requests->len};
  /* A warning belongs to one of the requests, and may stand for a line that is left out. */
  if (session_get(session, group->keys, options, lines) != CLI_OK ||
      json_object_size(cli_run.reply) > 0)
    return FALSE;
  const char *end = lines->str;
  for (guint i = 0, key = 0; i < group->requests->len; i++) {
    const char *start = end;
    for (; key < g_array_index(group->ends, guint, i); key++) {
      const char *newline = strchr(end, '\n');
      if (newline == NULL) /* A mount hides one of the keys. */
        return FALSE;
      end = newline + 1;
    }
    session_append_reply(out, group->requests->pdata[i], CLI_OK, start, (gsize)(end - start));
  }
  return TRUE;
}

static gboolean run_txns(Session *session, const Group *group, GString *out) {
  const CliPath *top = session_find_top(session, CLI_PATH_CHANGES, TRUE);
  if (top == NULL || !cli_check_names(group->entries, top->key))
    return FALSE;
  const int status = cli_txn_run_joined(top, session->path, group->entries);
  if (status != CLI_OK && status != CLI_UNKNOWN)
    return FALSE;
  g_autoptr(json_t) all = json_incref(json_object_get(cli_run.reply, "entries"));
  for (guint i = 0, key = 0; i < group->requests->len; i++) {
    if (status == CLI_OK) {
      json_t *own = json_array();
      while (key < g_array_index(group->ends, guint, i))
        json_array_append(own, json_array_get(all, key++));
      json_object_set_new(cli_run.reply, "entries", own);
    }
    session_append_reply(out, group->requests->pdata[i], status, NULL, 0);
  }
  if (status == CLI_UNKNOWN)
    session_close_store(session);
  return TRUE;
}

static gboolean has_two_lines(const char *text, gsize len) {
  const char *first_end = memchr(text, '\n', len);
  return first_end != NULL &&
         memchr(first_end + 1, '\n', (gsize)(text + len - first_end - 1)) != NULL;
}

gboolean session_serve_joined(Session *session, GString *out) {
  if (session->alone > 0) {
    session->alone--;
    return FALSE;
  }
  gsize len;
  const char *text = cli_json_stream_pending(session->input, &len);
  if (!has_two_lines(text, len))
    return FALSE;
  g_auto(Group) group = {.requests = g_ptr_array_new_with_free_func((GDestroyNotify)json_decref),
                         .ends = g_array_new(FALSE, FALSE, sizeof(guint)),
                         .keys = g_ptr_array_new(),
                         .entries = cli_entries_new()};
  gather(session, &group, text, len);
  const guint n = group.requests->len;
  if (n < 2)
    return FALSE;
  const gboolean has_run =
      group.keys->len > 0 ? run_gets(session, &group, out) : run_txns(session, &group, out);
  if (has_run) {
    cli_json_stream_drop(session->input, group.len, n);
    return TRUE;
  }
  session->alone = n - 1; /* The caller runs the first now. */
  g_string_truncate(out, 0);
  session_forget_result();
  return FALSE;
}
