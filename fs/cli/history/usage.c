/* usage.c - `quorumfs gc --history --dry-run`, which shows what holds the space of history.
 *
 * The daemon reports totals by file and by directory number. They are added up along the paths, and a
 * path is listed if it holds a noticeable share that no listed path below it explains (the
 * hierarchical heavy hitters of Cormode et al., 2003).
 */
#include "fs/cli/copy/channel.h"
#include "fs/cli/history/history.h"
#include "fs/control/status/format.h"
#include "fs/util/shell.h"

#include <string.h>

#define SHARE_MIN 100 /* A listed path holds at least 1/SHARE_MIN of the total. */
#define PATHS_MAX 20

typedef struct Holder Holder;
struct Holder {
  guint64 number; /* Of a directory, or 0 for a file. First, because it is the hash table key. */
  guint64 bytes;  /* Of one replica, without those of the listed paths below it. */
  char *key;      /* NULL if it is unknown. */
  Holder *parent;
  guint unvisited; /* The number of its entries that have not been added to it yet. */
  gboolean has_listed_entry;
};

typedef struct {
  CopyChannel *channel;
  GPtrArray *holders;
  GHashTable *directories; /* The Holders by number. */
} Usage;

static void holder_free(gpointer holder) {
  g_free(((Holder *)holder)->key);
  g_free(holder);
}

static Holder *holder_of(Usage *usage, guint64 number) {
  Holder *holder = number != 0 ? g_hash_table_lookup(usage->directories, &number) : NULL;
  if (holder != NULL)
    return holder;
  holder = g_memdup2(&(Holder){.number = number}, sizeof(Holder));
  g_ptr_array_add(usage->holders, holder);
  if (number != 0)
    g_hash_table_add(usage->directories, holder);
  return holder;
}

/* Returns the total of all bytes. */
static guint64 read_totals(Usage *usage, GBytes *data) {
  gsize size;
  const char *all = g_bytes_get_data(data, &size);
  guint64 total = 0;
  for (gsize at = 0; at < size && all[size - 1] == '\0'; at += strlen(all + at) + 1) {
    g_auto(GStrv) words = g_strsplit(all + at, " ", 3);
    if (g_strv_length(words) != 3)
      continue;
    Holder *holder = holder_of(usage, g_ascii_strtoull(words[1], NULL, 10));
    holder->bytes = g_ascii_strtoull(words[0], NULL, 10);
    g_free(holder->key);
    holder->key = *words[2] != '\0' ? g_strdup(words[2]) : NULL;
    total += holder->bytes;
  }
  return total;
}

/* A directory that still exists is shown where it is now. Anything without a path counts for the root. */
static void find_parents(Usage *usage) {
  Holder *root = holder_of(usage, QFS_ROOT_NUMBER);
  for (guint i = 0; i < usage->holders->len; i++) {
    Holder *holder = usage->holders->pdata[i];
    if (holder == root)
      continue;
    const QfsCopyMessage request = {.verb = QFS_COPY_LOOK, .length = holder->number};
    g_autoptr(QfsCopyMessage) now =
        holder->number != 0 ? copy_channel_call(usage->channel, request, NULL) : NULL;
    if (now != NULL) {
      g_free(holder->key);
      holder->key = g_strdup(((const QfsRecord *)now->records->pdata[0])->key);
    }
    holder->parent =
        holder_of(usage, MAX(holder->key != NULL ? qfs_key_dir(holder->key) : 0, QFS_ROOT_NUMBER));
    holder->parent->unvisited++;
  }
}

static gint largest_first(gconstpointer a, gconstpointer b) {
  const guint64 x = (*(Holder *const *)a)->bytes, y = (*(Holder *const *)b)->bytes;
  return (x < y) - (x > y);
}

/* Visits the holders from the leaves to the root, and returns a new array of those to list. */
static GPtrArray *choose(const Usage *usage, guint64 total) {
  GPtrArray *listed = g_ptr_array_new();
  g_autoptr(GPtrArray) ready = g_ptr_array_new();
  for (guint i = 0; i < usage->holders->len; i++)
    if (((Holder *)usage->holders->pdata[i])->unvisited == 0)
      g_ptr_array_add(ready, usage->holders->pdata[i]);
  while (ready->len > 0) {
    Holder *holder = g_ptr_array_steal_index(ready, ready->len - 1), *parent = holder->parent;
    const gboolean is_listed = holder->bytes > total / SHARE_MIN;
    if (is_listed)
      g_ptr_array_add(listed, holder);
    if (parent == NULL)
      continue;
    parent->bytes += is_listed ? 0 : holder->bytes;
    parent->has_listed_entry |= is_listed || holder->has_listed_entry;
    if (--parent->unvisited == 0)
      g_ptr_array_add(ready, parent);
  }
  g_ptr_array_sort(listed, largest_first);
  g_ptr_array_set_size(listed, (gint)MIN(listed->len, PATHS_MAX));
  return listed;
}

static const char *key_of_directory(guint64 number, gconstpointer usage) {
  const Holder *holder = g_hash_table_lookup(((const Usage *)usage)->directories, &number);
  return holder != NULL ? holder->key : NULL;
}

/* Returns the allocated path of a holder, or NULL if it has none or several. */
static char *path_of(const CliHistory *history, const Usage *usage, const Holder *holder) {
  if (holder->parent == NULL)
    return g_strdup(history->root);
  g_autofree char *key = holder->key != NULL && holder->key[0] != '/'
                             ? qfs_key_to_path(holder->key, key_of_directory, usage)
                             : NULL;
  return key != NULL ? g_build_filename(history->root, key, NULL) : NULL;
}

static void append_row(GString *text, const Holder *holder, const char *path, guint64 bytes) {
  g_autofree char *size = status_size_text(bytes),
                  *whole =
                      g_strconcat(path != NULL ? path : "", holder->number != 0 ? "/" : "", NULL),
                  *word = qfs_shell_word(whole);
  const char *nameless = holder->number != 0 ? "(a deleted directory)" : "(a file with hard links)";
  g_string_append_printf(text, "%10s  %s%s\n", size, path != NULL ? word : nameless,
                         holder->has_listed_entry ? " (its other files)" : "");
}

static gboolean print_usage(const CliHistory *history, const Usage *usage, guint64 total,
                            JsonObject *status, gboolean json) {
  const guint64 replicas = (guint64)cli_number(status, "replicas");
  JsonArray *snapshots = json_object_get_array_member(status, "snapshots"),
            *paths = json_array_new();
  guint automatic = 0;
  for (guint i = 0; i < json_array_get_length(snapshots); i++)
    automatic += json_object_get_null_member(json_array_get_object_element(snapshots, i), "name");
  const guint named = json_array_get_length(snapshots) - automatic;
  g_autoptr(JsonObject) result = cli_json_result("gc");
  json_object_set_boolean_member(result, "dry_run", TRUE);
  json_object_set_int_member(result, "disk_bytes", (gint64)(total * replicas));
  json_object_set_int_member(result, "automatic_snapshots", automatic);
  json_object_set_int_member(result, "named_snapshots", named);
  json_object_set_array_member(result, "paths", paths);
  g_autofree char *size = status_size_text(total * replicas);
  g_autoptr(GString) text = g_string_new(NULL);
  g_string_printf(text,
                  "would free %s on the disks by deleting %u automatic snapshot%s and the trash\n",
                  size, automatic, automatic == 1 ? "" : "s");
  g_autoptr(GPtrArray) listed = choose(usage, total);
  if (listed->len > 0)
    g_string_append(text, "   history  path\n");
  for (guint i = 0; i < listed->len; i++) {
    const Holder *holder = listed->pdata[i];
    g_autofree char *path = path_of(history, usage, holder);
    JsonObject *row = json_object_new();
    json_object_set_string_member(row, "path", path);
    json_object_set_boolean_member(row, "directory", holder->number != 0);
    json_object_set_int_member(row, "disk_bytes", (gint64)(holder->bytes * replicas));
    json_array_add_object_element(paths, row);
    append_row(text, holder, path, holder->bytes * replicas);
  }
  if (named > 0)
    g_string_append_printf(
        text, "%u named snapshot%s would stay; 'quorumfs snapshot list' shows %s space\n", named,
        named == 1 ? "" : "s", named == 1 ? "its" : "their");
  return json ? cli_print_json(result) : cli_print(text->str);
}

int cli_history_usage(const char *path, gboolean json) {
  g_auto(CliHistory) history = {.command = "gc"};
  const int found = cli_history_find_store(&history, path, CLI_READS);
  if (found != CLI_OK)
    return found;
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *status = cli_read_measured_status(history.store, parser);
  g_autoptr(GError) error = NULL;
  g_autoptr(CopyChannel) channel = copy_channel_open(history.store, FALSE, &error);
  g_autoptr(QfsCopyMessage) answer =
      channel != NULL ? copy_channel_call(channel, (QfsCopyMessage){.verb = QFS_COPY_USAGE}, &error)
                      : NULL;
  if (answer == NULL || status == NULL)
    return cli_history_fail(&history, history.root, answer == NULL ? error->code : EIO);
  if (answer->flag) {
    cli_fail(CLI_CODE_BUSY,
             "gc: history has not been measured since the mount; see 'quorumfs status'");
    return CLI_FAILED;
  }
  g_autoptr(GPtrArray) holders = g_ptr_array_new_with_free_func(holder_free);
  g_autoptr(GHashTable) directories = g_hash_table_new(g_int64_hash, g_int64_equal);
  Usage usage = {channel, holders, directories};
  const guint64 total = read_totals(&usage, answer->data);
  find_parents(&usage);
  return print_usage(&history, &usage, total, status, json) ? CLI_OK : CLI_FAILED;
}
