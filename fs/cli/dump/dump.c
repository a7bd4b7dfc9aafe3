/* dump.c - the client side of the verb SCAN (fs/protocol/scan_message.h).
 *
 * The first HELD_BYTES of the output are held back. Most dumps therefore end before a slow reader can
 * keep their read view open, and can be repeated if the store gives it up. A longer dump is written so
 * that it always ends inside a line until it is complete. A reader in a pipeline, which cannot see the
 * exit status, then fails on a truncated dump too.
 */
#include "fs/cli/dump/dump.h"
#include "fs/cli/client/control_files.h"
#include "fs/cli/client/line.h"
#include "fs/cli/client/scan.h"
#include "fs/cli/common/error.h"
#include "fs/cli/history/when/when.h"
#include "fs/util/shell.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define HELD_BYTES (24u << 20)
#define READ_BYTES (1u << 20)
/* The number of bytes at the end of the output that wait until more follows: a line's "}\n". */
#define LINE_END_BYTES 2
#define TRIES_MAX 3
/* A result besides errno values, for an error that has been printed. */
#define REPORTED (-1)

/* A message about one file, which is held back together with the output. */
typedef struct {
  CliCode code;
  char *text;
} Notice;

typedef struct {
  CliStore *store;
  GPtrArray *given;  /* The paths that the request has, as the user gave them. Borrowed. */
  GByteArray *paths; /* The data of `request`. */
  GPtrArray *keys;   /* The result of find_target for each path. */
  char *sibling_key; /* The last path's key without its last name, or NULL. */
  QfsRpcMessage request;
  gboolean is_single; /* The user gave one path. */
  gboolean is_held;   /* The output stays in `out`, for cli_get_lines. */
  int status;

  GString *out, *key;
  CliGetLine line;
  GArray *notices;
  gsize notice_bytes;
  gboolean has_written;
  gboolean is_complete;
  gboolean is_skipping; /* The last file was hidden. */
} Dump;

static void raise_status(Dump *dump, int status) {
  dump->status = MAX(dump->status, status);
}

/* ---- Output ---- */

static void notice_clear(gpointer notice) {
  g_free(((Notice *)notice)->text);
}

static void drop_notices(Dump *dump) {
  g_array_set_size(dump->notices, 0);
  dump->notice_bytes = 0;
}

/* Writes the held output. Returns 0 or REPORTED. */
static int flush(Dump *dump) {
  const gsize len = dump->out->len - (dump->is_complete ? 0 : MIN(dump->out->len, LINE_END_BYTES));
  dump->has_written = TRUE;
  for (guint i = 0; i < dump->notices->len; i++) {
    const Notice *notice = &g_array_index(dump->notices, Notice, i);
    cli_refuse(notice->code,
               notice->code == CLI_CODE_NOT_A_KEY ? CLI_REASON_WRONG_TYPE : CLI_REASON_NONE, "%s",
               notice->text);
    if (notice->code != CLI_CODE_WARNING)
      raise_status(dump, notice->code == CLI_CODE_NOT_FOUND ? GET_NONE : GET_ERROR);
  }
  drop_notices(dump);
  if (dump->is_held)
    return 0;
  if (fwrite(dump->out->str, 1, len, stdout) != len || fflush(stdout) != 0) {
    cli_error("cannot write to standard output: %s", g_strerror(errno));
    return REPORTED;
  }
  g_string_erase(dump->out, 0, (gssize)len);
  return 0;
}

/* ---- Frames ---- */

/* Sets dump->key to the frame's name, below the path that the user gave unless `is_relative`. */
static void set_key(Dump *dump, const QfsScanFrame *frame, const char *name, gboolean is_relative) {
  GString *key = g_string_assign(dump->key, is_relative ? "" : dump->given->pdata[frame->path]);
  while (key->len > 1 && key->str[key->len - 1] == '/')
    g_string_truncate(key, key->len - 1);
  if (key->len > 0 && key->str[key->len - 1] != '/' && frame->name_len > 0)
    g_string_append_c(key, '/');
  g_string_append_len(key, name, frame->name_len);
}

static void add_notice(Dump *dump, const QfsScanFrame *frame, const char *name, CliCode code,
                       const char *reason) {
  set_key(dump, frame, name, FALSE);
  const Notice notice = {code, g_strdup_printf("%s: %s", dump->key->str, reason)};
  g_array_append_val(dump->notices, notice);
  dump->notice_bytes += 2 * sizeof notice + strlen(notice.text);
}

static void take_error(Dump *dump, const QfsScanFrame *frame, const char *name) {
  const int error = (int)frame->error;
  if (dump->is_held && error == ENOENT) {
    set_key(dump, frame, name, FALSE);
    if (dump->key->len > 0)
      cli_get_line_missing(dump->key, dump->out);
    return;
  }
  add_notice(dump, frame, name, error == EXDEV ? CLI_CODE_OUTSIDE : cli_code(error),
             error == EXDEV ? "a symbolic link in this path leads out of the store"
             : error == EISDIR && dump->is_held
                 ? "Is a directory (add \"recursive\": true to read the keys below it)"
             : error == EISDIR ? "Is a directory (add --recursive to print the keys below it)"
                               : g_strerror(error));
}

/* Returns TRUE if the file has a line, which has then begun. */
static gboolean take_file(Dump *dump, const QfsScanFrame *frame, const char *name) {
  const gboolean is_given = frame->name_len == 0;
  if (!S_ISREG(frame->mode) && !S_ISDIR(frame->mode) && !S_ISLNK(frame->mode)) {
    add_notice(dump, frame, name, is_given ? CLI_CODE_NOT_A_KEY : CLI_CODE_WARNING,
               is_given ? "not a regular file" : "skipped, because a special file is not a key");
    return FALSE;
  }
  if (dump->is_single && is_given && S_ISDIR(frame->mode)) {
    dump->line.top_mode =
        (frame->mode & (S_IROTH | S_IXOTH)) != (S_IROTH | S_IXOTH) ? frame->mode : 0;
    return FALSE;
  }
  set_key(dump, frame, name, dump->is_single && !is_given);
  if (dump->key->len == 0)
    return FALSE;
  cli_get_line_begin(&dump->line, frame, dump->key, dump->out);
  return TRUE;
}

/* Returns TRUE if a mount hides the frame's file from the caller. */
static gboolean skip_hidden(Dump *dump, const QfsScanFrame *frame, const char *name) {
  if (dump->store->hidden->len == 0 || dump->request.scan.snapshot != 0 ||
      frame->type == QFS_SCAN_END)
    return FALSE;
  if (frame->type == QFS_SCAN_DATA)
    return dump->is_skipping;
  g_autofree char *below = g_strndup(name, frame->name_len),
                  *key = g_build_filename(dump->keys->pdata[frame->path], below, NULL);
  const char *hider = cli_store_hider(dump->store, key);
  if (g_strcmp0(hider, key) == 0 && frame->type == QFS_SCAN_FILE)
    add_notice(dump, frame, name, CLI_CODE_WARNING,
               "skipped, because another filesystem is mounted there");
  return dump->is_skipping = hider != NULL;
}

/* Returns 0, an errno value or REPORTED. */
static int take_frame(const QfsScanFrame *frame, const char *name, gpointer data) {
  Dump *dump = data;
  if (frame->type > QFS_SCAN_END || frame->path >= dump->given->len)
    return EPROTO;
  if (skip_hidden(dump, frame, name))
    return 0;
  dump->is_complete = frame->type == QFS_SCAN_END;
  if (frame->type == QFS_SCAN_ERROR) {
    take_error(dump, frame, name);
  } else if (frame->type == QFS_SCAN_DATA ||
             (frame->type == QFS_SCAN_FILE && take_file(dump, frame, name))) {
    cli_get_line_add(&dump->line, name + frame->name_len, frame->data_len, dump->out);
    if (!frame->continues)
      cli_get_line_end(&dump->line, dump->out);
  }
  const gsize held = dump->out->len + dump->notice_bytes;
  if (dump->is_held && held >= HELD_BYTES) {
    cli_fail(CLI_CODE_TOO_LARGE,
             "a reply may have at most %u MiB; read fewer keys, or use 'quorumfs get'",
             HELD_BYTES >> 20);
    return REPORTED;
  }
  return dump->is_complete || held >= (dump->has_written ? READ_BYTES : HELD_BYTES) ? flush(dump)
                                                                                    : 0;
}

/* ---- The scan ---- */

static const char *explain(const Dump *dump, int error) {
  if (error == ESTALE && dump->request.scan.snapshot != 0)
    return "the snapshot was deleted";
  if (error == ESTALE)
    return "the store has changed too much since the command began; write the output to a file, "
           "or read smaller trees";
  if (error == ENOMEM || error == EBUSY)
    return "your commands use too much of the daemon's memory; run fewer at once";
  if (error == EPROTO)
    return CLI_OTHER_PROTOCOL;
  const char *explanation = error == EACCES ? cli_explain_refused_open(dump->store, error)
                                            : cli_explain(dump->store, error);
  return explanation != NULL ? explanation : g_strerror(error);
}

static void print_dump(Dump *dump) {
  int error = ESTALE;
  dump->request.scan.accepts_stale = TRUE;
  for (guint i = 0; i < TRIES_MAX && error == ESTALE && !dump->has_written; i++) {
    g_string_truncate(dump->out, 0);
    drop_notices(dump);
    error = cli_scan(dump->store, &dump->request, take_frame, dump);
    dump->request.scan.is_live = dump->request.scan.accepts_stale = FALSE;
  }
  if (error > 0)
    cli_fail(error == ENOENT ? CLI_CODE_FAILED : cli_code(error), "%s: %s: %s", dump->store->path,
             dump->has_written ? "the output is incomplete" : "cannot read the keys",
             explain(dump, error));
  if (error != 0)
    raise_status(dump, GET_ERROR);
}

/* ---- The request ---- */

static void add_text(Dump *dump, const char *text) {
  g_byte_array_append(dump->paths, (const guint8 *)text, (guint)strlen(text) + 1);
}

/* Returns the key to which the path leads, or NULL after printing an error. The daemon follows the links, at
 * its point in time, and would do so beneath a mount too. Only then must they be followed here as well. */
static char *find_target(const CliStore *store, const char *key, const char *path,
                         gboolean is_live) {
  if (!is_live || store->hidden->len == 0)
    return g_strdup(key);
  g_autoptr(CliPath) target = cli_find_in(store, path, CLI_PATH_FOLLOW);
  return target != NULL ? g_strdup(target->key) : NULL;
}

/* Returns the key of `path` if the last path, which is in the same directory, tells it, or else NULL.
 * Resolving a path costs far more than reading its key. */
static char *key_of_sibling(const Dump *dump, const char *path) {
  if (dump->sibling_key == NULL || dump->store->covers->len > 0)
    return NULL;
  const char *last = dump->given->pdata[dump->given->len - 1], *name = qfs_key_name(path);
  const gsize dir_len = (gsize)(name - path);
  gboolean is_too_long;
  if (qfs_key_name(last) != last + dir_len || strncmp(path, last, dir_len) != 0 ||
      !qfs_name_is_valid(name, &is_too_long) || strcmp(name, ".quorumfs") == 0)
    return NULL;
  return g_strconcat(dump->sibling_key, name, NULL);
}

/* Notes the directory of `path` unless its last name was a link, "." or "..", or the mount point. */
static void note_sibling(Dump *dump, const char *path, const CliPath *found) {
  const char *name = qfs_key_name(found->key);
  if (found->links == 0 && (found->error == 0 || found->error == ENOENT) && *name != '\0' &&
      strcmp(name, qfs_key_name(path)) == 0)
    dump->sibling_key = g_strndup(found->key, (gsize)(name - found->key));
}

/* Adds `path` to the request, or reports why it cannot be read. Returns FALSE if it is in another store
 * than the earlier ones. */
static gboolean add_path(Dump *dump, const char *path, gboolean is_live) {
  char *known = key_of_sibling(dump, path);
  if (known != NULL) {
    add_text(dump, known);
    g_ptr_array_add(dump->keys, known);
    g_ptr_array_add(dump->given, (gpointer)path);
    return TRUE;
  }
  g_clear_pointer(&dump->sibling_key, g_free);
  g_autoptr(CliPath) found = cli_find(path, CLI_PATH_FOLLOW | CLI_PATH_KEEP_STORE_LINKS);
  g_autofree char *target = found != NULL && !cli_refuse_reserved(path, found->key)
                                ? find_target(found->store, found->key, path, is_live)
                                : NULL;
  if (target == NULL) {
    raise_status(dump, GET_ERROR);
    return TRUE;
  }
  if (dump->store == NULL) {
    dump->store = g_steal_pointer(&found->store);
    add_text(dump, dump->store->path);
  } else if (strcmp(found->store->path, dump->store->path) != 0) {
    cli_fail(CLI_CODE_USAGE, "%s: not in the store at %s; one command can read only one mount",
             path, dump->store->path);
    return FALSE;
  }
  g_autofree char *key = g_strconcat(found->key, g_str_has_suffix(path, "/") ? "/" : "", NULL);
  add_text(dump, key);
  note_sibling(dump, path, found);
  g_ptr_array_add(dump->keys, g_steal_pointer(&target));
  g_ptr_array_add(dump->given, (gpointer)path);
  return TRUE;
}

/* Sets the request to the state that `when` means for all its paths, and opens that so that it does not expire.
 * Returns -1 after printing an error. */
static int open_state(Dump *dump, const char *when) {
  g_autoptr(GPtrArray) keys = g_ptr_array_new();
  g_autoptr(GString) operands =
      g_string_new(dump->request.scan.is_recursive ? "--json --recursive" : "--json");
  char *key = (char *)dump->paths->data;
  for (guint i = 0; i < dump->given->len; i++) {
    g_autofree char *word = qfs_shell_path(dump->given->pdata[i]);
    g_string_append_printf(operands, " %s", word);
    g_ptr_array_add(keys, key += strlen(key) + 1);
  }
  g_ptr_array_add(keys, NULL);
  g_auto(CliHistory)
      history = {.command = "get", .keys = (char **)keys->pdata, .operands = operands->str};
  CliState state = {0};
  if (cli_history_find(&history, dump->store->path, 0) != CLI_OK)
    return -1;
  g_free(history.path);
  history.path = g_strdup(dump->is_single ? dump->given->pdata[0] : "one of the paths");
  if (cli_state_resolve(&history, when, CLI_SCOPE_SNAPSHOT, &state) != CLI_OK)
    return -1;
  dump->request.scan.snapshot = state.id;
  const int top = cli_state_open(&history, &state);
  if (top < 0)
    cli_history_fail(&history, when, errno);
  return top;
}

static void read_paths(Dump *dump, char **paths, const char *when) {
  for (char **path = paths; *path != NULL; path++) {
    if (!add_path(dump, *path, when == NULL || strcmp(when, "now") == 0)) {
      raise_status(dump, GET_ERROR);
      return;
    }
  }
  if (dump->store == NULL)
    return;
  g_auto(CliFd) snapshot = when != NULL ? open_state(dump, when) : -1;
  g_autoptr(GBytes) data = dump->request.data =
      g_bytes_new_static(dump->paths->data, dump->paths->len);
  if (when != NULL && snapshot < 0)
    raise_status(dump, GET_ERROR);
  else
    print_dump(dump);
}

int cli_get_lines(const CliPath *top, const GPtrArray *keys, gboolean is_recursive,
                  gboolean is_live, GString *out) {
  g_autoptr(GPtrArray) targets = g_ptr_array_new_with_free_func(g_free);
  g_autoptr(GByteArray) texts = g_byte_array_new();
  g_autoptr(GArray) notices = g_array_new(FALSE, FALSE, sizeof(Notice));
  g_autoptr(GString) name = g_string_new(NULL);
  g_array_set_clear_func(notices, notice_clear);
  Dump dump = {.store = top->store,
               .given = (GPtrArray *)keys,
               .paths = texts,
               .keys = targets,
               .request = {.verb = QFS_VERB_SCAN,
                           .scan = {.is_recursive = is_recursive, .is_live = is_live}},
               .is_held = TRUE,
               .out = out,
               .key = name,
               .notices = notices};
  add_text(&dump, top->store->path);
  for (guint i = 0; i < keys->len; i++) {
    g_autofree char *key = g_build_filename(top->key, keys->pdata[i], NULL),
                    *path = g_build_filename(top->absolute, keys->pdata[i], NULL);
    g_ptr_array_add(targets, find_target(top->store, key, path, TRUE));
    if (targets->pdata[i] == NULL)
      return GET_ERROR;
    add_text(&dump, key);
  }
  g_autoptr(GBytes) data = dump.request.data = g_bytes_new_static(texts->data, texts->len);
  if (keys->len > 0)
    print_dump(&dump);
  return dump.status;
}

int cli_get_many(char **paths, gboolean is_recursive, const char *when) {
  g_autoptr(GPtrArray) given = g_ptr_array_new(), keys = g_ptr_array_new_with_free_func(g_free);
  g_autoptr(GByteArray) texts = g_byte_array_new();
  g_autoptr(GArray) notices = g_array_new(FALSE, FALSE, sizeof(Notice));
  /* The buffer never moves. GString rounds its size up to a power of two, here 32 MiB. */
  g_autoptr(GString) out = g_string_sized_new(HELD_BYTES + 7 * READ_BYTES),
                     key = g_string_new(NULL);
  g_array_set_clear_func(notices, notice_clear);
  Dump dump = {.given = given,
               .paths = texts,
               .keys = keys,
               .request = {.verb = QFS_VERB_SCAN, .scan.is_recursive = is_recursive},
               .is_single = paths[1] == NULL,
               .out = out,
               .key = key,
               .notices = notices};
  read_paths(&dump, paths, when);
  cli_store_free(dump.store);
  g_free(dump.sibling_key);
  return dump.status;
}
