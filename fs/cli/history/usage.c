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

typedef struct Consumer Consumer;
struct Consumer {
  guint64 number; /* Of a directory, or 0 for a file. First, because it is the hash table key. */
  guint64 bytes;  /* Of one replica, without those of the listed paths below it. */
  char *key;      /* NULL if it is unknown. */
  Consumer *parent;
  guint unvisited; /* The number of its entries that have not been added to it yet. */
  gboolean has_listed_entry;
};

typedef struct {
  CopyChannel *channel;
  GPtrArray *consumers;
  GHashTable *directories; /* The Consumers by number. */
} Usage;

static void consumer_free(gpointer consumer) {
  g_free(((Consumer *)consumer)->key);
  g_free(consumer);
}

static Consumer *consumer_of(Usage *usage, guint64 number) {
  Consumer *consumer = number != 0 ? g_hash_table_lookup(usage->directories, &number) : NULL;
  if (consumer != NULL)
    return consumer;
  consumer = g_memdup2(&(Consumer){.number = number}, sizeof(Consumer));
  g_ptr_array_add(usage->consumers, consumer);
  if (number != 0)
    g_hash_table_add(usage->directories, consumer);
  return consumer;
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
    Consumer *consumer = consumer_of(usage, g_ascii_strtoull(words[1], NULL, 10));
    consumer->bytes = g_ascii_strtoull(words[0], NULL, 10);
    g_free(consumer->key);
    consumer->key = *words[2] != '\0' ? g_strdup(words[2]) : NULL;
    total += consumer->bytes;
  }
  return total;
}

/* A directory that still exists is shown where it is now. Anything without a path counts for the root. */
static void find_parents(Usage *usage) {
  Consumer *root = consumer_of(usage, QFS_ROOT_NUMBER);
  for (guint i = 0; i < usage->consumers->len; i++) {
    Consumer *consumer = usage->consumers->pdata[i];
    if (consumer == root)
      continue;
    const QfsCopyMessage request = {.verb = QFS_COPY_LOOK, .length = consumer->number};
    g_autoptr(QfsCopyMessage) now =
        consumer->number != 0 ? copy_channel_call(usage->channel, request, NULL) : NULL;
    if (now != NULL) {
      g_free(consumer->key);
      consumer->key = g_strdup(((const QfsRecord *)now->records->pdata[0])->key);
    }
    consumer->parent = consumer_of(
        usage, MAX(consumer->key != NULL ? qfs_key_dir(consumer->key) : 0, QFS_ROOT_NUMBER));
    consumer->parent->unvisited++;
  }
}

static gint largest_first(gconstpointer a, gconstpointer b) {
  const guint64 x = (*(Consumer *const *)a)->bytes, y = (*(Consumer *const *)b)->bytes;
  return (x < y) - (x > y);
}

/* Visits the consumers from the leaves to the root, and returns a new array of those to list. */
static GPtrArray *choose(const Usage *usage, guint64 total) {
  GPtrArray *listed = g_ptr_array_new();
  g_autoptr(GPtrArray) ready = g_ptr_array_new();
  for (guint i = 0; i < usage->consumers->len; i++)
    if (((Consumer *)usage->consumers->pdata[i])->unvisited == 0)
      g_ptr_array_add(ready, usage->consumers->pdata[i]);
  while (ready->len > 0) {
    Consumer *consumer = g_ptr_array_steal_index(ready, ready->len - 1), *parent = consumer->parent;
    const gboolean is_listed = consumer->bytes > total / SHARE_MIN;
    if (is_listed)
      g_ptr_array_add(listed, consumer);
    if (parent == NULL)
      continue;
    parent->bytes += is_listed ? 0 : consumer->bytes;
    parent->has_listed_entry |= is_listed || consumer->has_listed_entry;
    if (--parent->unvisited == 0)
      g_ptr_array_add(ready, parent);
  }
  g_ptr_array_sort(listed, largest_first);
  g_ptr_array_set_size(listed, (gint)MIN(listed->len, PATHS_MAX));
  return listed;
}

static const char *key_of_directory(guint64 number, gconstpointer usage) {
  const Consumer *consumer = g_hash_table_lookup(((const Usage *)usage)->directories, &number);
  return consumer != NULL ? consumer->key : NULL;
}

/* Returns the allocated path of a consumer, or NULL if it has none or several. */
static char *path_of(const CliHistory *history, const Usage *usage, const Consumer *consumer) {
  if (consumer->parent == NULL)
    return g_strdup(history->root);
  g_autofree char *key = consumer->key != NULL && consumer->key[0] != '/'
                             ? qfs_key_to_path(consumer->key, key_of_directory, usage)
                             : NULL;
  return key != NULL ? g_build_filename(history->root, key, NULL) : NULL;
}

static void add_row(CliTable *table, const Consumer *consumer, const char *path, guint64 bytes) {
  g_autofree char *size = status_size_text(bytes),
                  *whole =
                      g_strconcat(path != NULL ? path : "", consumer->number != 0 ? "/" : "", NULL),
                  *word = qfs_shell_word(whole);
  const char *nameless =
      consumer->number != 0 ? "(a deleted directory)" : "(a file with hard links)";
  g_autofree char *shown = g_strconcat(
      path != NULL ? word : nameless, consumer->has_listed_entry ? " (its other files)" : "", NULL);
  cli_table_add(table, size, shown);
}

static int print_usage(const CliHistory *history, const Usage *usage, guint64 total,
                       JsonObject *status) {
  const guint64 replicas = history->is_multihost ? 1 : (guint64)cli_number(status, "replicas");
  JsonArray *snapshots = json_object_get_array_member(status, "snapshots"),
            *paths = json_array_new();
  guint automatic = 0;
  for (guint i = 0; i < json_array_get_length(snapshots); i++)
    automatic += json_object_get_null_member(json_array_get_object_element(snapshots, i), "name");
  const guint named = json_array_get_length(snapshots) - automatic;
  g_autoptr(JsonObject) result = cli_json_result();
  json_object_set_int_member(result, "disk_bytes", (gint64)(total * replicas));
  json_object_set_int_member(result, "automatic_snapshots", automatic);
  json_object_set_int_member(result, "named_snapshots", named);
  json_object_set_array_member(result, "paths", paths);
  g_autofree char *size = status_size_text(total * replicas);
  g_autoptr(GString) text = g_string_new(NULL);
  if (history->is_multihost)
    g_string_printf(text, "would free %s by emptying the trash\n", size);
  else
    g_string_printf(
        text, "would free %s on the disks by deleting %u automatic snapshot%s and the trash\n",
        size, automatic, automatic == 1 ? "" : "s");
  g_autoptr(GPtrArray) listed = choose(usage, total);
  g_autoptr(CliTable) table = cli_table_new(">history|path");
  for (guint i = 0; i < listed->len; i++) {
    const Consumer *consumer = listed->pdata[i];
    g_autofree char *path = path_of(history, usage, consumer);
    JsonObject *row = json_object_new();
    json_object_set_string_member(row, "path", path);
    json_object_set_boolean_member(row, "directory", consumer->number != 0);
    json_object_set_int_member(row, "disk_bytes", (gint64)(consumer->bytes * replicas));
    json_array_add_object_element(paths, row);
    add_row(table, consumer, path, consumer->bytes * replicas);
  }
  g_autofree char *rows = cli_table_text(table);
  if (listed->len > 0)
    g_string_append(text, rows);
  if (named > 0)
    g_string_append_printf(
        text, "%u named snapshot%s would stay; 'quorumfs snapshot list' shows %s space\n", named,
        named == 1 ? "" : "s", named == 1 ? "its" : "their");
  return cli_confirm(result, "%s", text->str);
}

int cli_history_usage(const char *path) {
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
  g_autoptr(GPtrArray) consumers = g_ptr_array_new_with_free_func(consumer_free);
  g_autoptr(GHashTable) directories = g_hash_table_new(g_int64_hash, g_int64_equal);
  Usage usage = {channel, consumers, directories};
  const guint64 total = read_totals(&usage, answer->data);
  find_parents(&usage);
  return print_usage(&history, &usage, total, status);
}
