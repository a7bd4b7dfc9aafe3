/* new_names.c - keeps names that are added during a listing out of it. See new_names.h. */
#include "fs/inode/new_names.h"

#include "fs/inode/path.h"

#include <string.h>

#define LISTING_BYTES_MAX (32u << 20)
#define MOUNT_BYTES_MAX (128u << 20)
#define NODE_BYTES 64 /* A tree node and the overhead of two allocations. */

struct QfsNewNames {
  QfsFs *fs;
  QfsInode *dir;
  GTree *keys; /* The set of the new names' keys. */
  gsize bytes;
  gboolean has_overflowed;
};

static gsize cost_of(const char *key) {
  return NODE_BYTES + strlen(key);
}

static int compare_keys(gconstpointer a, gconstpointer b, gpointer unused) {
  return strcmp(a, b);
}

QfsNewNames *qfs_new_names_begin_locked(QfsFs *fs, QfsInode *dir) {
  QfsNewNames *names = g_new(QfsNewNames, 1);
  *names = (QfsNewNames){
      .fs = fs, .dir = dir, .keys = g_tree_new_full(compare_keys, NULL, g_free, NULL)};
  dir->listings = g_slist_prepend(dir->listings, names);
  return names;
}

void qfs_new_names_end_locked(QfsNewNames *names) {
  names->dir->listings = g_slist_remove(names->dir->listings, names);
  names->fs->new_names_bytes -= names->bytes;
  g_tree_unref(names->keys);
  g_free(names);
}

void qfs_new_names_add_locked(QfsFs *fs, const char *key) {
  const QfsInode *dir = qfs_paths_parent_locked(fs, key);
  for (const GSList *l = dir != NULL ? dir->listings : NULL; l != NULL; l = l->next) {
    QfsNewNames *names = l->data;
    if (names->bytes >= LISTING_BYTES_MAX || fs->new_names_bytes >= MOUNT_BYTES_MAX) {
      names->has_overflowed = TRUE;
    } else if (g_tree_lookup_node(names->keys, key) == NULL) {
      names->bytes += cost_of(key);
      fs->new_names_bytes += cost_of(key);
      g_tree_insert(names->keys, g_strdup(key), NULL);
    }
  }
}

/* Names that the listing has passed matter only after a seekdir(3). */
static void forget_before(QfsNewNames *names, const char *limit) {
  for (GTreeNode *node; (node = g_tree_node_first(names->keys)) != NULL;) {
    const char *key = g_tree_node_key(node);
    if (strcmp(key, limit) >= 0)
      return;
    names->bytes -= cost_of(key);
    names->fs->new_names_bytes -= cost_of(key);
    g_tree_remove(names->keys, key);
  }
}

void qfs_new_names_filter_locked(QfsNewNames *names, GPtrArray *page) {
  if (names->has_overflowed && page->len > 0)
    forget_before(names, ((const QfsRecord *)page->pdata[0])->key);
  for (guint i = page->len; names->bytes > 0 && i-- > 0;)
    if (g_tree_lookup_node(names->keys, ((const QfsRecord *)page->pdata[i])->key) != NULL)
      g_ptr_array_remove_index(page, i);
}
