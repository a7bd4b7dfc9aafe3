/* import.c - the `quorumfs import` command, which stores any number of keys.
 *
 * It checks all input and the names in the store first. It then creates the directories, stores the values
 * in transactions of neighbouring keys, and creates the symbolic links last.
 *
 * Of Consul's and etcd's keys, a leading '/' is removed, and an empty one that ends in '/' is a
 * directory. An existing file keeps its ACL if the input has the mode that `get` prints for it.
 */
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/output.h"
#include "fs/cli/tree/writer.h"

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
  CliWriter writer;
  CliPath *top;
  CliReading reading;
  guint64 keys, directories, expired; /* The figures of the result. */
} Import;

/* ---- Storing the values ---- */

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

static int write_entries(CliWriter *writer, CliTree *tree, GPtrArray *entries) {
  int status = cli_tree_create(tree, &writer->has_changed);
  g_ptr_array_sort(entries, by_place);
  if (status == CLI_OK)
    status = cli_writer_run(writer, tree, entries);
  if (status == CLI_OK)
    status = cli_tree_finish(tree);
  if (status == CLI_OK || !writer->has_changed)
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
    return cli_fail_errno(file, errno, NULL);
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

static void append_count(GString *text, guint64 count, const char *what) {
  if (count > 0)
    g_string_append_printf(text, "; skipped %" G_GUINT64_FORMAT " %s", count, what);
}

static int print_result(const Import *import) {
  const guint64 keys = import->keys - import->writer.superseded;
  g_autoptr(json_t) result = cli_json_result();
  qfs_json_set_number(result, "keys", (gint64)keys);
  qfs_json_set_number(result, "directories", (gint64)import->directories);
  qfs_json_set_number(result, "expired_keys", (gint64)import->expired);
  qfs_json_set_number(result, "leased_keys", (gint64)import->reading.leased);
  qfs_json_set_number(result, "superseded", (gint64)import->writer.superseded);
  g_autoptr(GString) skipped = g_string_new(NULL);
  append_count(skipped, import->expired, "that had expired");
  append_count(skipped, import->reading.leased, "with a lease");
  append_count(skipped, import->writer.superseded, "whose stored version is not older");
  const int status = cli_confirm(result, "%s %" G_GUINT64_FORMAT " key%s%s\n",
                                 cli_run.dry_run ? "would import" : "imported", keys,
                                 keys == 1 ? "" : "s", skipped->str);
  return status == CLI_OK || !import->writer.has_changed ? status : CLI_UNKNOWN;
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
  g_autoptr(CliTree) tree = cli_tree_new(import->top, import->reading.top_mode, entries, FALSE);
  int status = cli_writer_check(&import->writer, tree, entries);
  if (status == CLI_OK && !cli_run.dry_run)
    status = write_entries(&import->writer, tree, entries);
  return status == CLI_OK && !prints_lines ? print_result(import) : status;
}

int cli_import(int argc, char **argv) {
  g_autofree char *timestamps = NULL, *index = NULL;
  const GOptionEntry options[] = {
      {"timestamps", 0, 0, G_OPTION_ARG_FILENAME, &timestamps,
       "'keep' the input's timestamps, so that newer keys stay", "HOW"},
      {"index", 0, 0, G_OPTION_ARG_FILENAME, &index,
       "store a KEY that is also a prefix as KEY/NAME", "NAME"},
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
  gboolean is_too_long;
  if (index != NULL && !qfs_name_is_valid(index, &is_too_long)) {
    cli_fail(CLI_CODE_USAGE, "import: --index '%s': expected the name of a file, without '/'",
             index);
    return CLI_USAGE;
  }
  signal(SIGPIPE, SIG_IGN); /* The exit status must tell whether keys may have changed. */
  g_autoptr(CliPath) top = cli_find_top(arguments[0]);
  if (top == NULL)
    return CLI_FAILED;
  Import import = {
      .writer = {.path = arguments[0], .top = top},
      .top = top,
      .reading = {.timestamps = timestamps != NULL ? CLI_TIMESTAMPS_KEEP : CLI_TIMESTAMPS_IGNORE,
                  .takes_exports = TRUE}};
  g_autoptr(GPtrArray) entries = cli_entries_new();
  status = read_input(&import, arguments[1], entries);
  if (status == CLI_OK && index != NULL)
    cli_index_names(entries, index);
  return status == CLI_OK ? run(&import, entries) : status;
}
