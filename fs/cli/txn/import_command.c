/* import_command.c - the `quorumfs import` command, which stores any number of keys.
 *
 * It checks all input and the names in the store first. It then creates the directories, stores the values
 * in transactions of neighbouring keys, and creates the symbolic links last.
 *
 * Of Consul's and etcd's keys, a leading '/' is removed, and an empty one that ends in '/' is a
 * directory. An existing file keeps its ACL if the input has the mode that `get` prints for it.
 */
#include "fs/cli/lock/own_locks.h"
#include "fs/cli/txn/batch.h"
#include "fs/cli/txn/import_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

static const CliUsage usage = {
    .arguments = "DIR [FILE]",
    .summary = "Store the keys of FILE, or of standard input, below DIR in a mounted store.\n"
               "The input is the output of one of these commands:\n\n"
               "  quorumfs get --json --recursive DIR\n"
               "  consul kv export PREFIX\n"
               "  etcdctl get --prefix PREFIX -w json",
    .description =
        "Keys of the same name are replaced, and others stay. The import is not atomic;\n"
        "if it is interrupted, run it again.\n",
    .min = 1,
    .max = 2,
};

typedef struct {
  const char *path;
  CliPath *top;
  CliTree *tree;
  CliReading reading;
  guint64 keys, directories, expired, superseded; /* The figures of the result. */
  gboolean has_changed;
  /* The next transaction. It owns the keys of its steps. */
  CliStep steps[QFS_BATCH_KEYS_MAX];
  guint n_steps, n_directories;
  gsize bytes;
  guint steps_max; /* It is halved whenever etcd or the trash cannot take a transaction. */
} Import;

/* ---- Storing the values ---- */

static int put_alone(Import *import, CliStep *step) {
  CliRefusal refusal;
  g_autofree char *path = g_build_filename(import->top->store->path, step->key, NULL);
  const int status = cli_batch_send(import->top->store, path, step, 1, CLI_BATCH_SINGLE, &refusal);
  import->has_changed |= status == CLI_OK || status == CLI_UNKNOWN;
  if (status == CLI_CONFLICT) {
    import->superseded++;
    return CLI_OK;
  }
  return refusal.error != 0 ? cli_batch_report(import->top->store, path, &refusal) : status;
}

static void drop_step(Import *import, guint i) {
  g_free((char *)import->steps[i].key);
  import->steps[i] = import->steps[--import->n_steps];
}

/* Sends the collected steps. Those that no transaction can take are sent alone, and those whose
 * timestamps lose are dropped. */
static int flush(Import *import) {
  int status = CLI_OK;
  while (status == CLI_OK && import->n_steps > 0) {
    CliRefusal refusal;
    const guint n = MIN(import->n_steps, import->steps_max), first = import->n_steps - n;
    status = cli_batch_send(import->top->store, import->path, import->steps + first, n,
                            n > 1 ? CLI_BATCH_DIVISIBLE : 0, &refusal);
    import->has_changed |= status == CLI_OK || status == CLI_UNKNOWN;
    while (status == CLI_OK && import->n_steps > first)
      drop_step(import, first);
    const int error = refusal.error;
    if (error == EFBIG && n > 1) {
      import->steps_max = n / 2;
      status = CLI_OK;
    } else if (refusal.step != NULL && error == EMLINK) {
      const guint i = (guint)(refusal.step - import->steps);
      status = put_alone(import, &import->steps[i]);
      drop_step(import, i);
    } else if (error != 0) {
      status = cli_batch_report(import->top->store, import->path, &refusal);
    }
    for (guint i = import->n_steps; status == CLI_CONFLICT && i-- > first;)
      if (import->steps[i].outcome != QFS_STEP_APPLIED) {
        import->superseded++;
        drop_step(import, i);
      }
    status = status == CLI_CONFLICT ? CLI_OK : status;
  }
  while (import->n_steps > 0)
    drop_step(import, 0);
  import->n_directories = import->bytes = 0;
  return status;
}

static gboolean are_siblings(const char *a, const char *b) {
  g_autofree char *above_a = g_path_get_dirname(a), *above_b = g_path_get_dirname(b);
  return strcmp(above_a, above_b) == 0;
}

static int store(Import *import, const CliEntry *entry) {
  g_autofree char *key = g_build_filename(import->top->key, entry->key, NULL);
  CliStep step = {key, cli_tree_anchor(import->tree, entry), entry->action, entry->value, 0, 0};
  const gsize len = entry->value != NULL ? g_bytes_get_size(entry->value) : 0;
  if (len > QFS_INLINE_MAX)
    return put_alone(import, &step);
  const gboolean is_elsewhere =
      import->n_steps == 0 || !are_siblings(import->steps[import->n_steps - 1].key, key);
  const gboolean is_full = import->n_steps == QFS_BATCH_KEYS_MAX ||
                           import->bytes + len > QFS_BATCH_BYTES_MAX ||
                           (is_elsewhere && import->n_directories == QFS_BATCH_DIRECTORIES_MAX);
  const int status = is_full ? flush(import) : CLI_OK;
  if (status != CLI_OK)
    return status;
  step.key = g_steal_pointer(&key);
  import->steps[import->n_steps++] = step;
  import->n_directories += is_elsewhere || is_full;
  import->bytes += len;
  return CLI_OK;
}

/* Orders the entries by type, and then so that those of one directory follow each other. */
static gint by_place(gconstpointer a, gconstpointer b) {
  const CliEntry *x = *(CliEntry *const *)a, *y = *(CliEntry *const *)b;
  const char *x_slash = strrchr(x->key, '/'), *y_slash = strrchr(y->key, '/');
  const gsize x_len = x_slash != NULL ? (gsize)(x_slash - x->key) : 0,
              y_len = y_slash != NULL ? (gsize)(y_slash - y->key) : 0;
  const int order =
      x->type != y->type ? (int)x->type - (int)y->type : memcmp(x->key, y->key, MIN(x_len, y_len));
  return order != 0 ? order : x_len != y_len ? (x_len < y_len ? -1 : 1) : strcmp(x->key, y->key);
}

static int write_entries(Import *import, GPtrArray *entries) {
  int status = cli_tree_create(import->tree, &import->has_changed);
  g_ptr_array_sort(entries, by_place);
  for (guint i = 0; status == CLI_OK && i < entries->len; i++) {
    const CliEntry *entry = entries->pdata[i];
    cli_progress_set(i, entries->len);
    status = entry->type == CLI_ENTRY_VALUE ? store(import, entry) : flush(import);
    if (status == CLI_OK && entry->type == CLI_ENTRY_SYMLINK)
      status = cli_tree_link(import->tree, entry, &import->has_changed);
  }
  if (status == CLI_OK)
    status = flush(import);
  while (import->n_steps > 0)
    drop_step(import, 0);
  if (status == CLI_OK)
    status = cli_tree_finish(import->tree);
  if (status == CLI_OK || !import->has_changed)
    return status;
  cli_error("import: the import is incomplete; you can repeat it once the cause is gone");
  return CLI_UNKNOWN;
}

/* ---- The command ---- */

static int read_input(Import *import, const char *file, GPtrArray *entries) {
  const gboolean is_stdin = file == NULL || strcmp(file, "-") == 0;
  if (file == NULL && isatty(STDIN_FILENO)) {
    cli_fail(CLI_CODE_USAGE, "import: give a FILE, or pipe the keys to standard input");
    return CLI_USAGE;
  }
  g_auto(CliFd) fd = is_stdin ? -1 : open(file, O_RDONLY | O_CLOEXEC);
  if (!is_stdin && fd < 0)
    return cli_rpc_failed(file, errno, NULL);
  return cli_read_entries(is_stdin ? STDIN_FILENO : fd, is_stdin ? "standard input" : file,
                          &import->reading, entries);
}

/* Counts the entries, and removes those that have expired. */
static void survey(Import *import, GPtrArray *entries) {
  const guint64 now_ms = (guint64)g_get_real_time() / 1000;
  for (guint i = entries->len; i-- > 0;) {
    CliEntry *entry = entries->pdata[i];
    if (entry->action.has_condition)
      entry->objection = "has \"if_timestamp\", which only 'quorumfs txn' takes";
    const gboolean is_due = entry->action.deadline_ms != 0 && entry->action.deadline_ms <= now_ms;
    import->expired += is_due;
    import->directories += entry->type == CLI_ENTRY_DIRECTORY;
    import->keys += entry->type != CLI_ENTRY_DIRECTORY && !is_due;
    if (is_due)
      g_ptr_array_remove_index_fast(entries, i);
  }
}

/* Lists the values that the store cannot hold. */
static gboolean check_sizes(const Import *import, const GPtrArray *entries) {
  g_autoptr(json_t) status = cli_read_status(import->top->store, NULL);
  const gboolean is_limited =
      cli_status_is_multihost(status) && json_is_null(json_object_get(status, "s3"));
  gboolean fit = TRUE;
  for (guint i = 0; is_limited && i < entries->len; i++) {
    const CliEntry *entry = entries->pdata[i];
    if (entry->value == NULL || g_bytes_get_size(entry->value) <= QFS_ETCD_VALUE_MAX)
      continue;
    cli_fail(CLI_CODE_TOO_LARGE,
             "import: the value of '%s' exceeds 8 MiB, the limit of a store in etcd without the "
             "option s3",
             entry->key);
    fit = FALSE;
  }
  return fit;
}

static gboolean check_locks(const Import *import, const GPtrArray *entries) {
  for (guint i = 0; i < entries->len; i++) {
    const CliEntry *entry = entries->pdata[i];
    if (entry->action.verb != CLI_VERB_PUT || !cli_may_inherit_file(entry->key))
      continue;
    g_autofree char *path = g_build_filename(import->path, entry->key, NULL);
    struct statx st;
    if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC, STATX_INO, &st) == 0 &&
        cli_refuse_own_lock(path, &st))
      return FALSE;
  }
  return TRUE;
}

static void append_count(GString *text, guint64 count, const char *what) {
  if (count > 0)
    g_string_append_printf(text, "; skipped %" G_GUINT64_FORMAT " %s", count, what);
}

static int print_result(const Import *import) {
  const guint64 keys = import->keys - import->superseded;
  g_autoptr(json_t) result = cli_json_result();
  qfs_json_set_number(result, "keys", (gint64)keys);
  qfs_json_set_number(result, "directories", (gint64)import->directories);
  qfs_json_set_number(result, "expired_keys", (gint64)import->expired);
  qfs_json_set_number(result, "leased_keys", (gint64)import->reading.leased);
  qfs_json_set_number(result, "superseded", (gint64)import->superseded);
  g_autoptr(GString) skipped = g_string_new(NULL);
  append_count(skipped, import->expired, "that had expired");
  append_count(skipped, import->reading.leased, "with a lease");
  append_count(skipped, import->superseded, "whose stored version is not older");
  const int status = cli_confirm(result, "%s %" G_GUINT64_FORMAT " key%s%s\n",
                                 cli_run.dry_run ? "would import" : "imported", keys,
                                 keys == 1 ? "" : "s", skipped->str);
  return status == CLI_OK || !import->has_changed ? status : CLI_UNKNOWN;
}

static int run(Import *import, GPtrArray *entries) {
  const gboolean prints_lines = cli_run.dry_run && cli_run.json && !cli_run.quiet;
  for (guint i = 0; prints_lines && i < entries->len; i++)
    if (!cli_entry_print(entries->pdata[i], import->reading.top_mode))
      return CLI_FAILED;
  survey(import, entries);

  if (import->reading.flagged > 0)
    cli_warn("import: the flags of %" G_GUINT64_FORMAT " of Consul's keys are dropped",
             import->reading.flagged);
  if (import->reading.leased > 0)
    cli_warn(
        "import: %" G_GUINT64_FORMAT
        " of etcd's keys have a lease, and are skipped because the input lacks their time to live",
        import->reading.leased);
  if (!cli_check_names(entries, import->top->key))
    return CLI_USAGE;
  g_autoptr(CliTree) tree = import->tree =
      cli_tree_new(import->top, import->reading.top_mode, entries, FALSE);
  int status = check_sizes(import, entries) && check_locks(import, entries) ? cli_tree_check(tree)
                                                                            : CLI_FAILED;
  if (status == CLI_OK && !cli_run.dry_run)
    status = write_entries(import, entries);
  return status == CLI_OK && !prints_lines ? print_result(import) : status;
}

int cli_import(int argc, char **argv) {
  g_autofree char *timestamps = NULL;
  const GOptionEntry options[] = {
      {"timestamps", 0, 0, G_OPTION_ARG_FILENAME, &timestamps,
       "'keep' the input's timestamps, so that newer keys stay", "HOW"},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, options, &status);
  if (arguments == NULL)
    return status;
  if (timestamps != NULL && strcmp(timestamps, "keep") != 0) {
    cli_fail(CLI_CODE_USAGE,
             "import: --timestamps takes only 'keep'; 'quorumfs txn' can check them");
    return CLI_USAGE;
  }
  signal(SIGPIPE, SIG_IGN); /* The exit status must tell whether keys may have changed. */
  g_autoptr(CliPath) top = cli_find_top(arguments[0]);
  if (top == NULL)
    return CLI_FAILED;
  Import import = {
      .path = arguments[0],
      .top = top,
      .reading = {.timestamps = timestamps != NULL ? CLI_TIMESTAMPS_KEEP : CLI_TIMESTAMPS_IGNORE,
                  .takes_exports = TRUE},
      .steps_max = QFS_BATCH_KEYS_MAX};
  g_autoptr(GPtrArray) entries = cli_entries_new();
  status = read_input(&import, arguments[1], entries);
  return status == CLI_OK ? run(&import, entries) : status;
}
