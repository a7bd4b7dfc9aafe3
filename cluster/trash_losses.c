/* trash_losses.c - summarizes the losses of a trash by ranges. See trash_losses.h. */
#include "cluster/trash_losses.h"

#include <string.h>

/* The directory number under which the ranges of the whole store are counted. */
#define WHOLE_STORE 0

/* The extent of some losses. All members are 0 if there are none. */
typedef struct {
  guint64 count, until;
  gint64 first_ns, last_ns;
} Extent;

typedef struct {
  guint64 number;              /* First, because it is the hash table key. */
  Extent losses;               /* Those that a new range would cover. */
  Extent range, durable_range; /* Its newest range, and the newest on stable storage. */
} Directory;

typedef struct {
  GHashTable *directories; /* Set of Directory. */
  guint64 horizon;
} Survey;

struct QfsLosses {
  Survey last, current; /* The last complete sweep, and the running one. */
  char *entry_key; /* The key of the last deletion that was noted if that is an entry, or NULL. */
  Extent unstored;
};

static Survey survey_new(guint64 horizon) {
  return (Survey){g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL), horizon};
}

QfsLosses *qfs_losses_new(void) {
  return g_memdup2(&(QfsLosses){.last = survey_new(0), .current = survey_new(0)},
                   sizeof(QfsLosses));
}

void qfs_losses_free(QfsLosses *losses) {
  g_hash_table_unref(losses->last.directories);
  g_hash_table_unref(losses->current.directories);
  g_free(losses->entry_key);
  g_free(losses);
}

static Extent extent_of(const QfsRecord *loss, guint64 until) {
  return (Extent){1, until, qfs_loss_first_time(loss), qfs_trash_entry_time(loss)};
}

static void extend(Extent *extent, Extent more) {
  if (extent->count == 0)
    *extent = more;
  else if (more.count != 0)
    *extent = (Extent){extent->count + more.count, MAX(extent->until, more.until),
                       MIN(extent->first_ns, more.first_ns), MAX(extent->last_ns, more.last_ns)};
}

/* A range with a lower UNTIL would expire too early. */
static gboolean covers(Extent range, Extent part) {
  return range.count != 0 && range.until >= part.until && range.first_ns <= part.first_ns &&
         range.last_ns >= part.last_ns;
}

static Directory *current_directory(QfsLosses *losses, guint64 number) {
  Directory *directory = g_hash_table_lookup(losses->current.directories, &number);
  if (directory == NULL) {
    directory = g_memdup2(&(Directory){.number = number}, sizeof(Directory));
    g_hash_table_add(losses->current.directories, directory);
  }
  return directory;
}

static Extent durable_range(const QfsLosses *losses, guint64 number) {
  const Directory *directory = g_hash_table_lookup(losses->last.directories, &number);
  return directory != NULL ? directory->durable_range : (Extent){0};
}

/* ---- Noting the rows ---- */

void qfs_losses_begin(QfsLosses *losses, guint64 horizon) {
  g_hash_table_remove_all(losses->current.directories);
  g_clear_pointer(&losses->entry_key, g_free);
  losses->current.horizon = horizon;
}

static gboolean is_covered(const QfsLosses *losses, guint64 number, Extent loss,
                           gboolean is_range) {
  const Extent own = durable_range(losses, number);
  return (covers(own, loss) && !(is_range && own.until == loss.until)) ||
         (number != WHOLE_STORE && covers(durable_range(losses, WHOLE_STORE), loss));
}

gboolean qfs_losses_note(QfsLosses *losses, const QfsRecord *row, const char *key, guint64 until) {
  if (key[0] == '/' || key[0] == '\0' || qfs_is_expiry_mark(row) || qfs_is_advance_range(row))
    return TRUE;
  const gboolean is_of_store = strcmp(key, QFS_RANGE_OF_STORE) == 0,
                 is_range = qfs_name_is_range(qfs_key_name(key)),
                 follows_entry = g_strcmp0(key, losses->entry_key) == 0;
  Directory *directory = current_directory(losses, is_of_store ? WHOLE_STORE : qfs_key_dir(key));
  if (qfs_trash_entry_is_replaced(row))
    return TRUE;
  g_free(losses->entry_key);
  losses->entry_key = qfs_record_is_loss(row) ? NULL : g_strdup(key);
  if (!qfs_record_is_loss(row) || follows_entry)
    return TRUE;
  const Extent loss = extent_of(row, until);
  if (is_covered(losses, directory->number, loss, is_range))
    return FALSE;
  extend(&directory->losses, loss);
  if (is_range)
    directory->range = loss;
  if (is_range && row->seq <= losses->current.horizon)
    directory->durable_range = loss;
  return TRUE;
}

void qfs_losses_note_unstored(QfsLosses *losses, const QfsRecord *loss) {
  extend(&losses->unstored, extent_of(loss, loss->seq));
}

/* ---- Choosing the ranges ---- */

static gint newest_first(gconstpointer a, gconstpointer b) {
  const Directory *x = *(Directory *const *)a, *y = *(Directory *const *)b;
  return x->losses.last_ns != y->losses.last_ns ? (x->losses.last_ns < y->losses.last_ns ? 1 : -1)
                                                : (x->number < y->number ? 1 : -1);
}

static gint most_first(gconstpointer a, gconstpointer b) {
  const guint64 x = (*(Directory *const *)a)->losses.count,
                y = (*(Directory *const *)b)->losses.count;
  return (x < y) - (x > y);
}

static void add_range(GPtrArray *ranges, const Directory *directory) {
  if (directory->losses.count == 0 || covers(directory->range, directory->losses))
    return;
  g_autofree char *key = directory->number == WHOLE_STORE
                             ? g_strdup(QFS_RANGE_OF_STORE)
                             : qfs_key_in(directory->number, QFS_RANGE_OF_DIRECTORY);
  QfsRecord *range = qfs_loss_new_range(key, directory->losses.first_ns, directory->losses.last_ns);
  range->seq = directory->losses.until;
  g_ptr_array_add(ranges, range);
}

/* Aims at half of the limit, so that the next few losses keep their names. */
static void summarize(GPtrArray *directories, guint64 count, guint limit, Directory *store,
                      GPtrArray *ranges) {
  g_ptr_array_sort(directories, newest_first);
  while (directories->len > limit / 2) {
    const Directory *oldest = g_ptr_array_steal_index(directories, directories->len - 1);
    extend(&store->losses, oldest->losses);
    count -= oldest->losses.count;
  }
  g_ptr_array_sort(directories, most_first);
  for (guint i = 0; i < directories->len && count > limit / 2; i++) {
    const Directory *directory = directories->pdata[i];
    add_range(ranges, directory);
    count -= directory->losses.count - 1;
  }
}

GPtrArray *qfs_losses_end(QfsLosses *losses, guint limit, gboolean *out_is_unfinished) {
  GPtrArray *ranges = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  g_autoptr(GPtrArray) directories = g_ptr_array_new();
  Directory *store = current_directory(losses, WHOLE_STORE), *directory;
  guint64 count = 0;
  GHashTableIter iter;
  g_hash_table_iter_init(&iter, losses->current.directories);
  while (g_hash_table_iter_next(&iter, (gpointer *)&directory, NULL))
    if (directory != store && directory->losses.count != 0) {
      g_ptr_array_add(directories, directory);
      count += directory->losses.count;
    }
  const gboolean has_too_many = count > limit;
  if (has_too_many)
    summarize(directories, count, limit, store, ranges);
  if (covers(store->durable_range, losses->unstored))
    losses->unstored = (Extent){0};
  extend(&store->losses, losses->unstored);
  add_range(ranges, store);
  *out_is_unfinished = has_too_many || losses->unstored.count != 0;
  g_hash_table_unref(losses->last.directories);
  losses->last = losses->current;
  losses->current = survey_new(0);
  return ranges;
}
