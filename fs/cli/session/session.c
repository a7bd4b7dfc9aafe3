/* session.c - the `quorumfs session` command, which answers each line of JSON with one line.
 *
 * A request runs the code of `get --json` or `txn`, whose results and errors are collected in cli_run.reply.
 * The store stays open between requests that follow each other closely. The daemon resolves DIR for each,
 * so the session checks only the mount table and the way to the mount point, and the rest after a failure.
 */
#include "cluster/request.h"
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/dump/dump.h"
#include "fs/cli/input/members.h"
#include "fs/cli/tree/transaction.h"
#include "fs/cli/tree/tree.h"
#include "storage/os/plain_file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

/* Enough for a transaction in which every byte is escaped. */
#define LINE_MIB_MAX 8
/* An open store blocks an unmount, so it is closed after this much silence. */
#define IDLE_MS 20
/* It also misses new mounts of other namespaces inside it, so it is opened again this often. */
#define OPEN_US G_USEC_PER_SEC
/* The most keys of the gets that are joined. */
#define JOINED_KEYS_MAX 256

static const CliUsage usage = {
    .arguments = "DIR",
    .summary = "Answer each line of JSON on standard input with one line, for programs that read\n"
               "and change keys below DIR, a directory in a mounted store. Requests:\n\n"
               "  {\"id\":1,\"get\":[\"a\",\"b\"]}\n"
               "  {\"id\":2,\"get\":[\"tree\"],\"recursive\":true}\n"
               "  {\"id\":3,\"txn\":[{\"key\":\"a\",\"value\":\"8\",\"timestamp\":\"T\"}]}",
    .description =
        "A reply has the request's \"id\", the \"status\" of 'get' or 'txn', and \"entries\" or\n"
        "\"errors\". An entry of a transaction takes effect only if its key still has its\n"
        "\"timestamp\", which is \"0\" for an absent key.\n",
    .min = 1,
    .max = 1,
};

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

typedef struct {
  char *path; /* DIR, as an absolute path. */
  CliJsonStream *input;
  int mounts;   /* The mount table, for which poll(2) reports each change once. */
  CliPath *top; /* What DIR was for the last request, or NULL while the store is closed. */
  gint64 opened_us;
  gboolean is_assumed; /* `top` may be out of date below the mount point. */
  guint alone;         /* This many of the next requests have failed to run together. */
} Session;

static void close_store(gpointer data) {
  Session *session = data;
  g_clear_pointer(&session->top, cli_path_free);
}

/* Brings session->top up to date. Returns FALSE after an error. */
static gboolean find_top(Session *session, CliPathFlags flags, gboolean may_assume) {
  const gint64 now_us = g_get_monotonic_time();
  if (poll(&(struct pollfd){session->mounts, POLLPRI, 0}, 1, 0) != 0 ||
      now_us - session->opened_us > OPEN_US)
    close_store(session);
  session->is_assumed =
      may_assume && session->top != NULL && cli_path_has_same_store(session->top, session->path);
  if (session->is_assumed ||
      (session->top != NULL && cli_path_is_current(session->top, session->path)))
    return TRUE;
  g_autoptr(CliPath) last = session->top;
  CliPath *top = session->top =
      last != NULL ? cli_find_in(last->store, session->path, flags | CLI_PATH_FOLLOW)
                   : cli_find(session->path, flags | CLI_PATH_FOLLOW);
  if (top == NULL)
    return FALSE;
  if (last != NULL) {
    top->store = g_steal_pointer(&last->store);
  } else {
    session->opened_us = now_us;
    cli_rpc_keep(top->store);
  }
  return cli_check_top(top, session->path);
}

/* ---- Requests ---- */

static gboolean add_keys(const Session *session, const json_t *request, GPtrArray *keys) {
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

/* Appends the lines of the keys to `lines`. They come from `n_requests` requests, none of them empty. */
static int get_keys(Session *session, GPtrArray *keys, guint n_requests, gboolean is_recursive,
                    GString *lines) {
  if (!find_top(session, 0, !g_ptr_array_find_with_equal_func(keys, ".", g_str_equal, NULL)))
    return GET_ERROR;
  for (guint i = 0; i < keys->len; i++)
    if (strcmp(keys->pdata[i], ".") == 0)
      keys->pdata[i] = (gpointer) "";
    else if (!cli_check_name(&(CliEntry){.key = keys->pdata[i]}, session->top->key))
      return GET_ERROR;
  return cli_get_lines(session->top, keys, is_recursive, !is_recursive && keys->len == n_requests,
                       lines);
}

static int run_get(Session *session, const json_t *request, GString *lines) {
  g_autoptr(GPtrArray) keys = g_ptr_array_new();
  return add_keys(session, request, keys)
             ? get_keys(session, keys, 1, json_is_true(cli_member(request, "recursive")), lines)
             : CLI_USAGE;
}

static int run_txn(Session *session, const json_t *request) {
  g_autoptr(GPtrArray) entries = cli_entries_new();
  CliReading reading = {.timestamps = CLI_TIMESTAMPS_CHECK_IF_GIVEN, .admit = cli_txn_admit};
  return cli_read_array(session->input, cli_member(request, "txn"), &reading, entries) &&
                 find_top(session, CLI_PATH_CHANGES, TRUE)
             ? cli_txn_submit(session->top, session->path, reading.top_mode, entries)
             : CLI_FAILED;
}

static void forget_errors(void) {
  json_object_clear(cli_run.reply);
  cli_exit_status(CLI_OK);
}

static int run(Session *session, json_t *request, GString *lines) {
  const gboolean gets = cli_member(request, "get") != NULL;
  if (json_is_object(request) && !cli_members_check(session->input, &request_format, request, 0))
    return CLI_USAGE;
  if (gets == (cli_member(request, "txn") != NULL) ||
      (!gets && json_is_true(cli_member(request, "recursive")))) {
    cli_json_stream_refuse(session->input, "expected an object with either \"get\" or \"txn\", "
                                           "of which only \"get\" can be \"recursive\"");
    return CLI_USAGE;
  }
  session->is_assumed = FALSE;
  const int status = gets ? run_get(session, request, lines) : run_txn(session, request);
  if (status == CLI_OK || status == CLI_CONFLICT || status == CLI_UNKNOWN || !session->is_assumed ||
      cli_path_is_current(session->top, session->path))
    return status;
  forget_errors();
  close_store(session);
  return run(session, request, g_string_truncate(lines, 0));
}

/* ---- Replies ---- */

/* Escapes all but ASCII, because some libraries end a line at characters such as U+2028. Newlines, which
 * separate the entries, become commas. */
static void append_ascii(GString *out, const char *json, gsize len) {
  const gsize start = out->len;
  /* This loop has no early exit, so that the compiler can test many bytes at once. */
  guchar bits = 0;
  for (gsize i = 0; i < len; i++)
    bits |= (guchar)json[i];
  if (bits < 0x80)
    g_string_append_len(out, json, (gssize)len);
  for (const char *at = json, *end = json + len; bits >= 0x80 && at < end;
       at = g_utf8_next_char(at)) {
    const gunichar c = (guchar)*at < 0x80 ? (gunichar)*at : g_utf8_get_char(at);
    if (c < 0x80)
      g_string_append_c(out, (char)c);
    else if (c < 0x10000)
      g_string_append_printf(out, "\\u%04x", c);
    else
      g_string_append_printf(out, "\\u%04x\\u%04x", 0xd7c0 + (c >> 10), 0xdc00 + (c & 0x3ff));
  }
  for (char *at = out->str + start; (at = strchr(at, '\n')) != NULL;)
    *at = ',';
}

/* `lines` is NULL unless the reply has entries that `get` has formatted, which take `len` bytes. */
static void append_reply(GString *out, const json_t *request, int status, json_t *members,
                         const char *lines, gsize len) {
  json_t *id = json_object_get(request, "id");
  if (status == CLI_OK && json_object_size(members) == 0 && (id == NULL || json_is_integer(id))) {
    char start[64] = "{\"status\":0"; /* Jansson would take longer than the get. */
    if (id != NULL)
      g_snprintf(start, sizeof start, "{\"id\":%lld,\"status\":0", json_integer_value(id));
    g_string_append(out, start);
  } else {
    g_autoptr(json_t) reply = json_pack("{sO*si}", "id", id, "status", status);
    json_object_update(reply, members);
    json_object_del(reply, "command");
    g_autofree char *text = qfs_json_text(reply, FALSE);
    append_ascii(out, text, strlen(text) - strlen("}\n"));
  }
  if (lines != NULL) {
    g_string_append(out, ",\"entries\":[");
    append_ascii(out, lines, MAX(len, 1) - 1);
    g_string_append_c(out, ']');
  }
  g_string_append(out, "}\n");
}

/* ---- Requests that were sent ahead ----
 *
 * Requests of one kind that wait in the buffer run as one, which saves their round trips. Their client has
 * sent them all before any reply, and their transactions have ascending keys, so each has the result that
 * it would have in turn. The lines are only inspected. After any definite failure, they run one by one. */

typedef struct {
  GPtrArray *requests;
  GArray *ends;              /* For each request, the number of keys up to its last. */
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

/* The daemon orders the timestamps and events of a transaction by the numbers of the directories, and then
 * by name. Only ascending names of one directory are therefore sure to keep the order of their lines. */
static gboolean keeps_order(const char *earlier, const char *later) {
  const gsize len = (gsize)(qfs_key_name(later) - later);
  return qfs_key_name(earlier) == earlier + len && strncmp(earlier, later, len) == 0 &&
         strcmp(earlier, later) < 0;
}

/* A time to live that ends before the reply would make the outcome of the whole group unknown. */
static gboolean may_join(const GPtrArray *entries) {
  const guint n = entries->len;
  const CliEntry *last = entries->pdata[n - 1];
  return n <= QFS_BATCH_KEYS_MAX && last->type == CLI_ENTRY_VALUE && last->action.ttl_ms == 0 &&
         (n == 1 || keeps_order(((const CliEntry *)entries->pdata[n - 2])->key, last->key));
}

static gboolean join(Session *session, Group *group, json_t *request) {
  const gboolean gets = cli_member(request, "get") != NULL;
  GPtrArray *items = gets ? group->keys : group->entries;
  const guint before = items->len;
  CliReading reading = {.timestamps = CLI_TIMESTAMPS_CHECK_IF_GIVEN, .admit = may_join};
  const gboolean joins =
      (before > 0 || group->requests->len == 0) &&
      cli_members_check(session->input, &request_format, request, 0) &&
      gets != (cli_member(request, "txn") != NULL) && cli_member(request, "recursive") == NULL &&
      (gets ? add_keys(session, request, items) && items->len <= JOINED_KEYS_MAX
            : cli_read_array(session->input, cli_member(request, "txn"), &reading, items) &&
                  reading.top_mode < 0) &&
      items->len > before;
  if (!joins) {
    g_ptr_array_set_size(items, (gint)before);
    return FALSE;
  }
  g_ptr_array_add(group->requests, json_incref(request));
  g_array_append_val(group->ends, items->len);
  return TRUE;
}

static void gather(Session *session, Group *group) {
  gsize len;
  const char *text = cli_json_stream_pending(session->input, &len), *end;
  const char *first_end = memchr(text, '\n', len);
  if (first_end == NULL || memchr(first_end + 1, '\n', (gsize)(text + len - first_end - 1)) == NULL)
    return;
  while ((end = memchr(text + group->len, '\n', len - group->len)) != NULL) {
    g_autoptr(json_t) request = json_loadb(text + group->len, (gsize)(end - text) - group->len,
                                           JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
    if (request == NULL || !join(session, group, request))
      break;
    group->len = (gsize)(end + 1 - text);
  }
  forget_errors();
}

static gboolean run_gets(Session *session, const Group *group, GString *out) {
  g_autoptr(GString) lines = g_string_new(NULL);
  if (g_ptr_array_find_with_equal_func(group->keys, ".", g_str_equal, NULL) ||
      get_keys(session, group->keys, group->requests->len, FALSE, lines) != CLI_OK ||
      json_object_size(cli_run.reply) > 0)
    return FALSE;
  const char *end = lines->str;
  for (guint i = 0, key = 0; i < group->requests->len; i++) {
    const char *start = end;
    for (; key < g_array_index(group->ends, guint, i); key++, end++)
      if ((end = strchr(end, '\n')) == NULL)
        return FALSE;
    append_reply(out, group->requests->pdata[i], CLI_OK, cli_run.reply, start,
                 (gsize)(end - start));
  }
  return TRUE;
}

static gboolean run_txns(Session *session, const Group *group, GString *out) {
  const int status = cli_txn_check_limits(group->entries) &&
                             find_top(session, CLI_PATH_CHANGES, TRUE) &&
                             cli_check_names(group->entries, session->top->key)
                         ? cli_txn_run_joined(session->top, session->path, group->entries)
                         : CLI_FAILED;
  if (status != CLI_OK && status != CLI_UNKNOWN)
    return FALSE;
  g_autoptr(json_t) all = json_incref(json_object_get(cli_run.reply, "entries"));
  for (guint i = 0, key = 0; i < group->requests->len; i++) {
    g_autoptr(json_t) own = json_array();
    while (key < g_array_index(group->ends, guint, i))
      json_array_append(own, json_array_get(all, key++));
    if (status == CLI_OK)
      json_object_set(cli_run.reply, "entries", own);
    append_reply(out, group->requests->pdata[i], status, cli_run.reply, NULL, 0);
  }
  if (status == CLI_UNKNOWN)
    close_store(session);
  return TRUE;
}

/* Appends the replies to the next requests, and returns TRUE, if several can run together. */
static gboolean serve_group(Session *session, GString *out) {
  if (session->alone > 0) {
    session->alone--;
    return FALSE;
  }
  g_auto(Group)
      group = {g_ptr_array_new_with_free_func((GDestroyNotify)json_decref),
               g_array_new(FALSE, FALSE, sizeof(guint)), g_ptr_array_new(), cli_entries_new(), 0};
  gather(session, &group);
  if (group.requests->len > 1 &&
      (group.keys->len > 0 ? run_gets : run_txns)(session, &group, out)) {
    cli_json_stream_drop(session->input, group.len, group.requests->len);
    return TRUE;
  }
  session->alone = MAX(group.requests->len, 1) - 1;
  g_string_truncate(out, 0);
  forget_errors();
  return FALSE;
}

/* Appends the reply to the next line. Returns FALSE at the end of the input. */
static gboolean serve_line(Session *session, GString *out) {
  g_autoptr(GString) lines = g_string_new(NULL);
  int status;
  g_autoptr(json_t) request = cli_json_stream_next_line(session->input, &status);
  if (request == NULL && status != CLI_USAGE)
    return FALSE;
  if (request != NULL)
    status = run(session, request, lines);
  status = cli_exit_status(status);
  if (status != CLI_OK && status != CLI_CONFLICT) /* The store may have been mounted again. */
    close_store(session);
  append_reply(out, request, status, cli_run.reply,
               status == CLI_OK && cli_member(request, "get") != NULL ? lines->str : NULL,
               lines->len);
  return TRUE;
}

static int serve(Session *session) {
  for (;;) {
    g_autoptr(json_t) members = cli_run.reply = json_object();
    g_autoptr(GString) out = g_string_new(NULL);
    const gboolean has_line = serve_group(session, out) || serve_line(session, out);
    cli_run.reply = NULL;
    if (!has_line)
      return cli_json_stream_end(session->input);
    if (!qfs_write_all(STDOUT_FILENO, out->str, out->len)) {
      cli_error("cannot write to standard output: %s", g_strerror(errno));
      return CLI_UNKNOWN;
    }
  }
}

int cli_session(int argc, char **argv) {
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, NULL, &status);
  if (arguments == NULL)
    return status;
  signal(SIGPIPE, SIG_IGN);
  g_autofree char *here = *arguments[0] != '/' ? getcwd(NULL, 0) : NULL,
                  *path = g_build_filename(here != NULL ? here : "", arguments[0], NULL);
  g_autoptr(CliPath) top = cli_find_top(path);
  if (top == NULL)
    return CLI_FAILED;
  g_clear_pointer(&top, cli_path_free);
  /* A working directory in the store would block an unmount too. */
  if (*path == '/' && chdir("/") != 0)
    return cli_fail_errno("/", errno, NULL);
  g_autoptr(CliJsonStream) input =
      cli_json_stream_new(STDIN_FILENO, "standard input", LINE_MIB_MAX);
  g_auto(CliFd) mounts = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
  if (mounts < 0)
    return cli_fail_errno("/proc/self/mountinfo", errno, NULL);
  Session session = {.path = path, .input = input, .mounts = mounts};
  cli_json_stream_on_idle(input, IDLE_MS, close_store, &session);
  cli_run.json = TRUE;
  status = serve(&session);
  close_store(&session);
  return status;
}
