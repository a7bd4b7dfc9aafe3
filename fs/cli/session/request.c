/* request.c - checks and runs one request of a session. */
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/dump/dump.h"
#include "fs/cli/input/members.h"
#include "fs/cli/session/session_private.h"
#include "fs/cli/tree/transaction.h"

#include <string.h>

static const CliFormat request_format = {
    (const CliMember[]){
        {"id", CLI_MEMBER_ANY, NULL},
        {"get", CLI_MEMBER_ANY, "a key or an array of keys, without NUL bytes"},
        {"recursive", CLI_MEMBER_FLAG, NULL},
        {"txn", CLI_MEMBER_ARRAY, NULL},
        {0},
    },
    "; a request has \"get\" or \"txn\"",
};

/* ---- Reading ---- */

gboolean session_is_get(const json_t *request) {
  return cli_member(request, "get") != NULL;
}

gboolean session_is_recursive(const json_t *request) {
  return json_is_true(cli_member(request, "recursive"));
}

gboolean session_check_request(const Session *session, json_t *request) {
  if (json_is_object(request) && !cli_members_check(session->input, &request_format, request, 0))
    return FALSE;
  const gboolean is_txn = cli_member(request, "txn") != NULL;
  if (session_is_get(request) != is_txn && !(is_txn && session_is_recursive(request)))
    return TRUE;
  return cli_json_stream_refuse(session->input,
                                "expected an object with either \"get\" or \"txn\", "
                                "of which only \"get\" can be \"recursive\"");
}

gboolean session_add_keys(const Session *session, const json_t *request, GPtrArray *keys) {
  const json_t *given = cli_member(request, "get");
  const gboolean is_list = json_is_array(given);
  for (gsize i = 0; i < (is_list ? json_array_size(given) : 1); i++) {
    const json_t *element = is_list ? json_array_get(given, i) : given;
    const char *key = json_string_value(element);
    if (key == NULL || strlen(key) != json_string_length(element))
      return cli_member_refuse(session->input, &request_format, "get");
    g_ptr_array_add(keys, (gpointer)key);
  }
  return TRUE;
}

gboolean session_add_entries(const Session *session, const json_t *request,
                             gboolean (*admit)(const GPtrArray *entries), GPtrArray *entries,
                             int *out_top_mode) {
  CliReading reading = {.timestamps = CLI_TIMESTAMPS_CHECK_IF_GIVEN, .admit = admit};
  if (!cli_read_array(session->input, cli_member(request, "txn"), &reading, entries))
    return FALSE;
  *out_top_mode = reading.top_mode;
  return TRUE;
}

/* ---- Running ---- */

static gboolean add_to_dump(CliDump *dump, const CliPath *top, const char *given) {
  if (strcmp(given, ".") == 0)
    given = "";
  else if (!cli_check_name(&(CliEntry){.key = (char *)given}, top->key))
    return FALSE;
  g_autofree char *key = g_build_filename(top->key, given, NULL);
  g_autofree char *path =
      top->store->hidden->len > 0 ? g_build_filename(top->absolute, given, NULL) : NULL;
  return cli_dump_add(dump, given, key, path);
}

int session_get(Session *session, const GPtrArray *keys, QfsScanOptions options, GString *lines) {
  /* The daemon would take a file in the place of DIR for the key ".". */
  const gboolean reads_top =
      g_ptr_array_find_with_equal_func((GPtrArray *)keys, ".", g_str_equal, NULL);
  const CliPath *top = session_find_top(session, 0, !reads_top);
  if (top == NULL)
    return GET_ERROR;
  g_auto(CliDump) dump = {0};
  cli_dump_init(&dump, top->store);
  dump.options = options;
  for (guint i = 0; i < keys->len; i++)
    if (!add_to_dump(&dump, top, keys->pdata[i]))
      return GET_ERROR;
  return cli_dump_collect(&dump, lines);
}

static int run_get(Session *session, const json_t *request, GString *lines) {
  g_autoptr(GPtrArray) keys = g_ptr_array_new();
  if (!session_add_keys(session, request, keys))
    return CLI_USAGE;
  const gboolean is_recursive = session_is_recursive(request);
  const QfsScanOptions options = {.is_recursive = is_recursive,
                                  .is_live = !is_recursive && keys->len == 1};
  return session_get(session, keys, options, lines);
}

static int run_txn(Session *session, const json_t *request) {
  g_autoptr(GPtrArray) entries = cli_entries_new();
  int top_mode;
  if (!session_add_entries(session, request, cli_txn_admit, entries, &top_mode))
    return CLI_FAILED;
  CliPath *top = session_find_top(session, CLI_PATH_CHANGES, TRUE);
  return top != NULL ? cli_txn_submit(top, session->path, top_mode, entries) : CLI_FAILED;
}

static int run_once(Session *session, const json_t *request, GString *lines) {
  return session_is_get(request) ? run_get(session, request, lines) : run_txn(session, request);
}

void session_forget_result(void) {
  json_object_clear(cli_run.reply);
  cli_exit_status(CLI_OK);
}

int session_run(Session *session, json_t *request, GString *lines) {
  if (!session_check_request(session, request))
    return CLI_USAGE;
  const int status = run_once(session, request, lines);
  const gboolean has_failed = status != CLI_OK && status != CLI_CONFLICT && status != CLI_UNKNOWN;
  if (!has_failed || !session_has_assumed_wrongly(session))
    return status;
  session_forget_result();
  session_close_store(session);
  return run_once(session, request, g_string_truncate(lines, 0));
}
