/* usage.c - sums the disk space of history by file and by directory. See usage.h. */
#include "cluster/embedded/history/usage.h"
#include "cluster/embedded/replication/history_state.h"
#include "storage/record/hash.h"
#include "storage/record/record.h"

#include <string.h>

#define FILES_KEPT 1024

typedef struct {
  guint64 number; /* Of a directory. First, because it is the hash table key. */
  guint64 bytes;
  guint64 until; /* For a directory, the UNTIL of the version that `key` comes from. */
  char *key;     /* NULL for a directory that has no historical version. */
} Total;

struct QfsUsage {
  GHashTable *files;       /* Maps keys to Totals. */
  GHashTable *directories; /* Set of Totals. */
};

static void total_free(gpointer total) {
  g_free(((Total *)total)->key);
  g_free(total);
}

QfsUsage *qfs_usage_new(void) {
  QfsUsage *usage = g_new(QfsUsage, 1);
  usage->files = g_hash_table_new_full(qfs_str_hash, g_str_equal, NULL, total_free);
  usage->directories = g_hash_table_new_full(g_int64_hash, g_int64_equal, total_free, NULL);
  return usage;
}

void qfs_usage_free(QfsUsage *usage) {
  if (usage == NULL)
    return;
  g_hash_table_unref(usage->files);
  g_hash_table_unref(usage->directories);
  g_free(usage);
}

static Total *directory_of(QfsUsage *usage, guint64 number) {
  Total *total = g_hash_table_lookup(usage->directories, &number);
  if (total == NULL) {
    total = g_memdup2(&(Total){.number = number}, sizeof(Total));
    g_hash_table_add(usage->directories, total);
  }
  return total;
}

static gint largest_first(gconstpointer a, gconstpointer b) {
  const guint64 x = ((const Total *)a)->bytes, y = ((const Total *)b)->bytes;
  return (x < y) - (x > y);
}

/* The bytes of a forgotten file go to its directory. */
static void forget_small_files(QfsUsage *usage) {
  g_autoptr(GList) all = g_list_sort(g_hash_table_get_values(usage->files), largest_first);
  for (const GList *at = g_list_nth(all, FILES_KEPT); at != NULL; at = at->next) {
    const Total *file = at->data;
    directory_of(usage, MAX(qfs_key_dir(file->key), QFS_ROOT_NUMBER))->bytes += file->bytes;
    g_hash_table_remove(usage->files, file->key);
  }
}

void qfs_usage_add(QfsUsage *usage, const QfsRecord *version, guint64 bytes) {
  guint64 until;
  g_autofree char *key = qfs_history_key_original(version->key, &until);
  const gboolean is_directory = version->kind == QFS_KIND_DIRECTORY;
  if (bytes == 0 && !is_directory)
    return;
  Total *total =
      is_directory ? directory_of(usage, version->number) : g_hash_table_lookup(usage->files, key);
  if (total == NULL) {
    total = g_memdup2(&(Total){.key = g_steal_pointer(&key)}, sizeof(Total));
    g_hash_table_insert(usage->files, total->key, total);
  } else if (is_directory && until > total->until) {
    total->until = until;
    g_free(total->key);
    total->key = g_steal_pointer(&key);
  }
  total->bytes += bytes;
  if (g_hash_table_size(usage->files) > 4 * FILES_KEPT)
    forget_small_files(usage);
}

static void append_totals(GString *out, GHashTable *totals) {
  GHashTableIter iter;
  gpointer value;
  g_hash_table_iter_init(&iter, totals);
  while (g_hash_table_iter_next(&iter, NULL, &value)) {
    const Total *total = value;
    g_string_append_printf(out, "%" G_GUINT64_FORMAT " %" G_GUINT64_FORMAT " %s%c", total->bytes,
                           total->number, total->key != NULL ? total->key : "", '\0');
  }
}

GBytes *qfs_usage_encode(const QfsUsage *usage) {
  GString *out = g_string_new(NULL);
  if (usage != NULL) {
    append_totals(out, usage->directories);
    append_totals(out, usage->files);
  }
  return g_string_free_to_bytes(out);
}
