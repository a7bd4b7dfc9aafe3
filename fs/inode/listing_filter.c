/* listing_filter.c - hides the names that are added during a listing. See listing_filter.h. */
#include "fs/inode/listing_filter.h"

#include "fs/inode/path.h"

#include <string.h>

#define LISTING_BYTES_MAX (32u << 20)
#define MOUNT_BYTES_MAX (128u << 20)
#define NODE_BYTES 64 /* A tree node and the overhead of two allocations. */

struct QfsListingFilter {
  QfsFs *fs;
  QfsInode *dir;
  GTree *keys; /* The keys that were added since the listing began. */
  gsize bytes;
  gboolean has_overflowed;
};

static gsize cost_of(const char *key) {
  return NODE_BYTES + strlen(key);
}

static int compare_keys(gconstpointer a, gconstpointer b, gpointer unused) {
  return strcmp(a, b);
}

QfsListingFilter *qfs_listing_filter_new_locked(QfsFs *fs, QfsInode *dir) {
  QfsListingFilter *filter = g_new(QfsListingFilter, 1);
  *filter = (QfsListingFilter){
      .fs = fs, .dir = dir, .keys = g_tree_new_full(compare_keys, NULL, g_free, NULL)};
  dir->listings = g_slist_prepend(dir->listings, filter);
  return filter;
}

void qfs_listing_filter_free_locked(QfsListingFilter *filter) {
  filter->dir->listings = g_slist_remove(filter->dir->listings, filter);
  filter->fs->listing_filter_bytes -= filter->bytes;
  g_tree_unref(filter->keys);
  g_free(filter);
}

void qfs_listing_filters_add_locked(QfsFs *fs, const char *key) {
  const QfsInode *dir = qfs_paths_parent_locked(fs, key);
  for (const GSList *l = dir != NULL ? dir->listings : NULL; l != NULL; l = l->next) {
    QfsListingFilter *filter = l->data;
    if (filter->bytes >= LISTING_BYTES_MAX || fs->listing_filter_bytes >= MOUNT_BYTES_MAX) {
      filter->has_overflowed = TRUE;
    } else if (g_tree_lookup_node(filter->keys, key) == NULL) {
      filter->bytes += cost_of(key);
      fs->listing_filter_bytes += cost_of(key);
      g_tree_insert(filter->keys, g_strdup(key), NULL);
    }
  }
}

/* Names that the listing has passed matter only after a seekdir(3). */
static void forget_before(QfsListingFilter *filter, const char *limit) {
  for (GTreeNode *node; (node = g_tree_node_first(filter->keys)) != NULL;) {
    const char *key = g_tree_node_key(node);
    if (strcmp(key, limit) >= 0)
      return;
    filter->bytes -= cost_of(key);
    filter->fs->listing_filter_bytes -= cost_of(key);
    g_tree_remove(filter->keys, key);
  }
}

void qfs_listing_filter_apply_locked(QfsListingFilter *filter, GPtrArray *page) {
  if (filter->has_overflowed && page->len > 0)
    forget_before(filter, ((const QfsRecord *)page->pdata[0])->key);
  for (guint i = page->len; filter->bytes > 0 && i-- > 0;)
    if (g_tree_lookup_node(filter->keys, ((const QfsRecord *)page->pdata[i])->key) != NULL)
      g_ptr_array_remove_index(page, i);
}
