/* deleted.c - arranges the rows of the trash by path. See deleted.h. */
#include "fs/cli/history/trash/deleted.h"

#include "cluster/hybrid_clock.h"

#include <string.h>

const char *const qfs_sidecar_suffixes[QFS_SIDECARS] = {"-journal", "-wal", "-shm"};

static gint by_until(gconstpointer a, gconstpointer b) {
  const guint64 x = (*(QfsTrashRow *const *)a)->until, y = (*(QfsTrashRow *const *)b)->until;
  return (x > y) - (x < y);
}

/* Returns row `n` from the end, where 1 is the last, or NULL. */
static const QfsTrashRow *from_end(const GPtrArray *rows, guint n) {
  return n >= 1 && n <= rows->len ? rows->pdata[rows->len - n] : NULL;
}

/* ---- Building and walking the tree ---- */

static gint by_name(gconstpointer a, gconstpointer b, gpointer unused) {
  return strcmp(a, b);
}

static void node_free(gpointer data) {
  QfsDeleted *node = data;
  g_tree_unref(node->children);
  g_ptr_array_unref(node->entries);
  g_ptr_array_unref(node->replaced);
  g_ptr_array_unref(node->losses);
  qfs_record_unref(node->live);
  qfs_record_unref(node->tombstone);
  g_free(node->name);
  g_free(node);
}

static GPtrArray *rows_new(void) {
  return g_ptr_array_new_with_free_func((GDestroyNotify)qfs_trash_row_free);
}

static QfsDeleted *node_new(const char *name) {
  QfsDeleted *node = g_new(QfsDeleted, 1);
  *node = (QfsDeleted){.name = g_strdup(name),
                       .entries = rows_new(),
                       .replaced = rows_new(),
                       .losses = rows_new(),
                       .children = g_tree_new_full(by_name, NULL, NULL, node_free)};
  return node;
}

QfsDeleted *qfs_deleted_new(void) {
  QfsDeleted *root = node_new("");
  root->live = qfs_record_new("");
  root->live->kind = QFS_KIND_DIRECTORY;
  root->live->number = QFS_ROOT_NUMBER;
  return root;
}

void qfs_deleted_free(QfsDeleted *node) {
  while (node->parent != NULL)
    node = node->parent;
  node_free(node);
}

QfsDeleted *qfs_deleted_child(QfsDeleted *parent, const char *name) {
  QfsDeleted *node = g_tree_lookup(parent->children, name);
  if (node != NULL)
    return node;
  node = node_new(name);
  node->parent = parent;
  node->depth = parent->depth + 1;
  g_tree_insert(parent->children, node->name, node);
  return node;
}

static void insert_row(GPtrArray *rows, QfsTrashRow *row) {
  const QfsTrashRow *last = from_end(rows, 1);
  g_ptr_array_add(rows, row);
  if (last != NULL && qfs_trash_row_is_later(last, row))
    g_ptr_array_sort(rows, by_until);
}

/* The store keeps QFS_TRASH_PER_NAME entries for a name in one `directory`. If `rows` has more, drops the
 * one that the next sweep will discard, so that a choice does not depend on when that sweep runs. */
static void drop_surplus(QfsDeleted *node, GPtrArray *rows, guint64 directory) {
  if (rows->len <= QFS_TRASH_PER_NAME)
    return;
  g_autoptr(GPtrArray) rivals = g_ptr_array_new();
  for (guint i = 0; i < rows->len; i++) {
    const QfsTrashRow *row = rows->pdata[i];
    if (row->directory == directory)
      g_ptr_array_add(rivals, row->file);
  }
  const QfsRecord *surplus = qfs_trash_entry_take_surplus(rivals);
  if (surplus == NULL)
    return;
  if (qfs_surplus_leaves_loss(surplus, node->name, rivals)) {
    g_autoptr(QfsRecord) loss = qfs_loss_new(surplus);
    insert_row(node->losses, qfs_trash_row_new(loss));
  }
  guint index = 0;
  while (((const QfsTrashRow *)rows->pdata[index])->file != surplus)
    index++;
  g_ptr_array_remove_index(rows, index);
}

void qfs_deleted_add_row(QfsDeleted *parent, const char *name, QfsTrashRow *row) {
  g_assert(qfs_trash_row_is_loss(row) == (row->file == NULL));
  if (!qfs_trash_row_is_range(row) && qfs_deleted_home(parent, row).directory == NULL) {
    qfs_trash_row_free(row);
    return;
  }
  QfsDeleted *node = qfs_deleted_child(parent, name);
  if (qfs_trash_row_is_loss(row)) {
    insert_row(node->losses, row);
  } else if (row->kind == QFS_ROW_REPLACED) {
    insert_row(node->replaced, row);
    drop_surplus(node, node->replaced, row->directory);
  } else {
    insert_row(node->entries, row);
    node->was_directory |= row->is_directory;
    /* A surplus directory leads to its files until the sweep has discarded it. */
    if (!node->was_directory)
      drop_surplus(node, node->entries, row->directory);
  }
}

static gboolean collect(gpointer name, gpointer node, gpointer all) {
  g_ptr_array_add(all, node);
  g_tree_foreach(((QfsDeleted *)node)->children, collect, all);
  return FALSE;
}

GPtrArray *qfs_deleted_all(QfsDeleted *top) {
  GPtrArray *all = g_ptr_array_new();
  collect(NULL, top, all);
  return all;
}

char *qfs_deleted_path(const QfsDeleted *node, const char *root) {
  g_autofree char *above =
      node->parent != NULL ? qfs_deleted_path(node->parent, root) : g_strdup(root);
  return g_build_filename(above, node->name, NULL);
}

/* ---- The rows of one name ---- */

const QfsTrashRow *qfs_deleted_entry(const QfsDeleted *node, guint n) {
  return from_end(node->entries, n);
}

const QfsTrashRow *qfs_deleted_version(const QfsDeleted *node, guint n) {
  g_autoptr(GPtrArray) all = g_ptr_array_new();
  g_ptr_array_extend(all, node->entries, NULL, NULL);
  g_ptr_array_extend(all, node->replaced, NULL, NULL);
  g_ptr_array_sort(all, by_until);
  return from_end(all, n);
}

const QfsTrashRow *qfs_deleted_version_named(const QfsDeleted *node, const char *name) {
  const QfsTrashRow *entry;
  for (guint n = 1; (entry = qfs_deleted_version(node, n)) != NULL; n++) {
    g_autofree char *own_name = qfs_trash_row_name(entry);
    if (g_str_equal(own_name, name))
      return entry;
  }
  return NULL;
}

const QfsTrashRow *qfs_deleted_lost(const QfsDeleted *node) {
  const QfsTrashRow *loss = from_end(node->losses, 1), *entry = from_end(node->entries, 1);
  if (loss != NULL && (entry == NULL || qfs_trash_row_is_later(loss, entry)))
    return loss;
  return NULL;
}

/* Returns the first directory at `parent` that has the number of the row's directory, and outlived the row.
 * The second condition also ends the cycles that can result when a number moves between paths. */
static QfsHome find_directory(const QfsDeleted *parent, const QfsTrashRow *row) {
  for (guint i = 0; i < parent->entries->len; i++) {
    const QfsTrashRow *entry = parent->entries->pdata[i];
    if (entry->is_directory && entry->file->number == row->directory && row->until < entry->until)
      return (QfsHome){entry->file, entry};
  }
  if (qfs_deleted_has_live_directory(parent) && parent->live->number == row->directory)
    return (QfsHome){parent->live, NULL};
  return (QfsHome){0};
}

QfsHome qfs_deleted_home(const QfsDeleted *parent, const QfsTrashRow *row) {
  const QfsHome home = find_directory(parent, row);
  /* The row is from an earlier directory, whose number this one has inherited. */
  if (home.directory != NULL && row->until <= home.directory->inherited_until)
    return (QfsHome){0};
  return home;
}

gboolean qfs_deleted_has_live_directory(const QfsDeleted *node) {
  return node->live != NULL && node->live->kind == QFS_KIND_DIRECTORY;
}

gboolean qfs_deleted_is_missing(const QfsDeleted *node) {
  if (node->live == NULL)
    return TRUE;
  return !qfs_deleted_has_live_directory(node) && node->was_directory &&
         g_tree_nnodes(node->children) > 0;
}

/* The file that had a name after one of its entries. */
typedef struct {
  gboolean exists, is_directory;
  guint64 directory;
  gint64 born_ns;
} Successor;

static Successor successor_of(const QfsDeleted *node, guint i) {
  if (i + 1 < node->entries->len) {
    const QfsTrashRow *next = node->entries->pdata[i + 1];
    return (Successor){TRUE, next->is_directory, next->directory, next->born_ns};
  }
  if (node->live == NULL)
    return (Successor){.exists = FALSE};
  return (Successor){TRUE, qfs_deleted_has_live_directory(node),
                     qfs_directory_of_key(node->live->key), node->live->attr.btime_ns};
}

gboolean qfs_deleted_was_renamed_over(const QfsDeleted *node, guint i) {
  g_assert(i < node->entries->len);
  const QfsTrashRow *entry = node->entries->pdata[i];
  const Successor next = successor_of(node, i);
  if (entry->is_directory || next.is_directory)
    return FALSE;
  if (entry->process != 0)
    return entry->kind == QFS_ROW_RENAMED_OVER;
  /* An entry without a process does not say how it lost its name. A successor that existed by then can only
   * have come by a rename. */
  return next.exists && next.directory == entry->directory && next.born_ns < entry->time_ns;
}

gint64 qfs_deleted_named_ns(const QfsDeleted *node, guint i) {
  g_assert(i < node->entries->len);
  const QfsTrashRow *entry = node->entries->pdata[i];
  /* A birth after the deletion was dated by another clock, and proves nothing. */
  if (entry->born_ns > entry->time_ns)
    return 0;
  /* A file that was saved by a rename continues its predecessor, so the name is older than the file. */
  if (i > 0 && qfs_deleted_was_renamed_over(node, i - 1))
    return 0;
  return MAX(entry->born_ns, 0);
}

/* Returns TRUE if `node` was a symbolic link after `entry` was made below it. */
static gboolean has_led_elsewhere(const QfsDeleted *node, const QfsTrashRow *entry) {
  for (guint i = 0; i < node->entries->len; i++) {
    const QfsTrashRow *other = node->entries->pdata[i];
    if (other->file->kind == QFS_KIND_SYMLINK && other->until > entry->until)
      return TRUE;
  }
  return FALSE;
}

/* Returns the highest floor of the directories that have had this path, or 0. A directory stores its floor
 * as its digest. */
static guint64 highest_floor(const QfsDeleted *node) {
  guint64 floor = 0;
  if (qfs_deleted_has_live_directory(node) && !node->is_undeleted)
    floor = node->live->digest;
  for (guint i = 0; i < node->entries->len; i++) {
    const QfsTrashRow *entry = node->entries->pdata[i];
    if (entry->is_directory)
      floor = MAX(floor, entry->file->digest);
  }
  return floor;
}

gboolean qfs_deleted_may_be_foreign(const QfsDeleted *node, const QfsTrashRow *entry) {
  guint64 floor = 0;
  for (const QfsDeleted *above = node->parent; above != NULL; above = above->parent) {
    if (has_led_elsewhere(above, entry))
      return TRUE;
    floor = MAX(floor, highest_floor(above));
  }
  if (floor == 0)
    return FALSE;
  const QfsRecord *last = node->live != NULL ? node->live : node->tombstone;
  if (last == NULL || last->timestamp < floor)
    return TRUE;
  /* A timestamp over an hour after the entry may have been chosen by a user, and proves nothing. */
  const gint64 limit_ms = (entry->time_ns / 1000 + G_TIME_SPAN_HOUR) / 1000;
  return (gint64)(last->timestamp >> QFS_CLOCK_MS_SHIFT) > limit_ms;
}
