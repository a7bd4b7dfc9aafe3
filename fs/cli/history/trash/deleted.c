/* deleted.c - arranges the entries of the trash by path. See deleted.h. */
#include "fs/cli/history/trash/trash_private.h"
#include "fs/util/snapshot_name.h"

#include <string.h>

gboolean is_directory(const QfsRecord *record) {
  return record != NULL && record->kind == QFS_KIND_DIRECTORY;
}

gboolean is_range(const QfsRecord *record) {
  return qfs_record_is_loss(record) && record->attr.mtime_ns != 0;
}

/* The UNTIL of a range may be that of the sweep that wrote it. */
gboolean is_later(const QfsRecord *a, const QfsRecord *b) {
  return is_range(a) || is_range(b) ? qfs_trash_entry_time(a) > qfs_trash_entry_time(b)
                                    : a->seq > b->seq;
}

GPtrArray *records_new(void) {
  return g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
}

gint by_until(gconstpointer a, gconstpointer b) {
  const guint64 x = (*(QfsRecord *const *)a)->seq, y = (*(QfsRecord *const *)b)->seq;
  return (x > y) - (x < y);
}

/* ---- The tree ---- */

static gint by_name(gconstpointer a, gconstpointer b, gpointer unused) {
  return strcmp(a, b);
}

static void node_free(gpointer data) {
  QfsDeleted *node = data;
  g_tree_unref(node->children);
  g_ptr_array_unref(node->entries);
  g_ptr_array_unref(node->replaced);
  qfs_record_unref(node->live);
  qfs_record_unref(node->tombstone);
  g_ptr_array_unref(node->losses);
  g_free(node->name);
  g_free(node);
}

QfsDeleted *child_of(QfsDeleted *parent, const char *name) {
  QfsDeleted *node = parent != NULL ? g_tree_lookup(parent->children, name) : NULL;
  if (node != NULL)
    return node;
  node = g_new(QfsDeleted, 1);
  *node = (QfsDeleted){.parent = parent,
                       .depth = parent != NULL ? parent->depth + 1 : 0,
                       .name = g_strdup(name),
                       .entries = records_new(),
                       .replaced = records_new(),
                       .losses = records_new(),
                       .children = g_tree_new_full(by_name, NULL, NULL, node_free)};
  if (parent != NULL)
    g_tree_insert(parent->children, node->name, node);
  return node;
}

void qfs_deleted_free(QfsDeleted *node) {
  while (node->parent != NULL)
    node = node->parent;
  node_free(node);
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

const QfsRecord *qfs_deleted_entry(const QfsDeleted *node, guint n) {
  return n >= 1 && n <= node->entries->len ? node->entries->pdata[node->entries->len - n] : NULL;
}

const QfsRecord *qfs_deleted_version(const QfsDeleted *node, guint n) {
  g_autoptr(GPtrArray) all = g_ptr_array_new();
  g_ptr_array_extend(all, node->entries, NULL, NULL);
  g_ptr_array_extend(all, node->replaced, NULL, NULL);
  g_ptr_array_sort(all, by_until);
  return n >= 1 && n <= all->len ? all->pdata[all->len - n] : NULL;
}

const QfsRecord *qfs_deleted_lost(const QfsDeleted *node) {
  const QfsRecord *loss = node->losses->len > 0 ? node->losses->pdata[node->losses->len - 1] : NULL;
  return loss != NULL && (node->entries->len == 0 || is_later(loss, qfs_deleted_entry(node, 1)))
             ? loss
             : NULL;
}

char *qfs_deleted_source(const QfsDeleted *node, const QfsRecord *entry) {
  g_autofree char *key = qfs_history_key_original(entry->key, NULL);
  const gboolean is_linked_value = qfs_trash_entry_is_replaced(entry) && entry->attr.nlink > 0;
  return qfs_trash_name(is_linked_value ? entry->number : qfs_key_dir(key), entry->seq);
}

guint64 directory_of(const QfsRecord *row) {
  g_autofree char *key = qfs_history_key_original(row->key, NULL);
  return MAX(qfs_key_dir(key != NULL ? key : row->key), QFS_ROOT_NUMBER);
}

/* Returns a new array that borrows those of `entries` which were in the directory `number`. Only they
 * compete for the places of their name. */
GPtrArray *entries_in(const GPtrArray *entries, guint64 number) {
  GPtrArray *found = g_ptr_array_new();
  for (guint i = 0; i < entries->len; i++)
    if (directory_of(entries->pdata[i]) == number)
      g_ptr_array_add(found, entries->pdata[i]);
  return found;
}

/* Returns the directory of `parent` in which `entry` was deleted, or NULL if it has another path or
 * has left the trash. This also ends the cycles that can result when a number moves between paths. */
const QfsRecord *home_of(const QfsDeleted *parent, const QfsRecord *entry) {
  const guint64 number = directory_of(entry);
  for (guint i = 0; i <= parent->entries->len; i++) {
    const QfsRecord *home = i < parent->entries->len ? parent->entries->pdata[i] : parent->live;
    if (is_directory(home) && home->number == number &&
        (home == parent->live || entry->seq < home->seq))
      return entry->seq > home->inherited_until ? home : NULL;
  }
  return NULL;
}

/* ---- The file of a name at a moment ---- */

gboolean qfs_deleted_is_missing(const QfsDeleted *node) {
  return node->live == NULL ||
         (!is_directory(node->live) && node->was_directory && g_tree_nnodes(node->children) > 0);
}

/* Entries without a process, as version 0.9 writes them over etcd, show a rename only by their times. */
gboolean qfs_deleted_was_renamed_over(const QfsDeleted *node, guint i) {
  const QfsRecord *entry = node->entries->pdata[i],
                  *next = i + 1 < node->entries->len ? node->entries->pdata[i + 1] : node->live;
  if (is_directory(entry) || is_directory(next))
    return FALSE;
  if (qfs_trash_entry_process(entry) != 0)
    return qfs_trash_entry_process(entry) == QFS_PROCESS_RENAME;
  return next != NULL && directory_of(next) == directory_of(entry) &&
         next->attr.btime_ns < qfs_trash_entry_time(entry);
}

/* A birth after the deletion was dated by another clock, and proves nothing. */
gint64 qfs_deleted_named_ns(const QfsDeleted *node, guint i) {
  const QfsRecord *entry = node->entries->pdata[i];
  return entry->attr.btime_ns > qfs_trash_entry_time(entry) ||
                 (i > 0 && qfs_deleted_was_renamed_over(node, i - 1))
             ? 0
             : MAX(entry->attr.btime_ns, 0);
}
