/* listing_filter.c - hides the names that are added during a listing. See listing_filter.h. */
#include "fs/inode/listing_filter.h"

#include "fs/inode/inode_private.h"
#include "fs/inode/path.h"

#include <string.h>

#define LISTING_BYTES_MAX (32u << 20)
#define MOUNT_BYTES_MAX (128u << 20)
#define NODE_BYTES 64 /* A tree node and the overhead of two allocations. */

struct QfsListingFilter {
  QfsFs *fs;
  QfsInode *dir;
  /* Maps each key that has changed since the listing began to TRUE if it was absent then. */
  GTree *keys;
  char *reached; /* The last key of the latest page, or NULL. */
  /* To save memory, `keys` omits the removals of keys up to this one. If such a key is added, it may
   * have existed when the listing began, so the filter must not hide it. NULL if none was omitted. */
  char *uncertain;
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
  filter->fs->inodes->listing_filter_bytes -= filter->bytes;
  g_tree_unref(filter->keys);
  g_free(filter->reached);
  g_free(filter->uncertain);
  g_free(filter);
}

static void mark_uncertain_up_to(QfsListingFilter *filter, const char *key) {
  if (g_strcmp0(key, filter->uncertain) > 0) {
    g_free(filter->uncertain);
    filter->uncertain = g_strdup(key);
  }
}

void qfs_listing_filters_note_locked(QfsFs *fs, const char *key, gboolean was_absent) {
  const QfsInode *dir = qfs_paths_parent_locked(fs, key);
  for (const GSList *l = dir != NULL ? dir->listings : NULL; l != NULL; l = l->next) {
    QfsListingFilter *filter = l->data;
    if (g_strcmp0(key, filter->uncertain) <= 0 || g_tree_lookup_node(filter->keys, key) != NULL)
      continue;
    const gboolean is_full =
        filter->bytes >= LISTING_BYTES_MAX || fs->inodes->listing_filter_bytes >= MOUNT_BYTES_MAX;
    filter->has_overflowed |= is_full;
    /* A program that removes the names that it has read needs no memory. */
    if (!was_absent && (is_full || g_strcmp0(key, filter->reached) <= 0)) {
      mark_uncertain_up_to(filter, key);
    } else if (!is_full) {
      filter->bytes += cost_of(key);
      fs->inodes->listing_filter_bytes += cost_of(key);
      g_tree_insert(filter->keys, g_strdup(key), GINT_TO_POINTER(was_absent));
    }
  }
}

/* Names that the listing has passed matter only after a seekdir(3). */
static void forget_before(QfsListingFilter *filter, const char *limit) {
  for (GTreeNode *node; (node = g_tree_node_first(filter->keys)) != NULL;) {
    const char *key = g_tree_node_key(node);
    if (strcmp(key, limit) >= 0)
      return;
    if (!g_tree_node_value(node))
      mark_uncertain_up_to(filter, key);
    filter->bytes -= cost_of(key);
    filter->fs->inodes->listing_filter_bytes -= cost_of(key);
    g_tree_remove(filter->keys, key);
  }
}

void qfs_listing_filter_apply_locked(QfsListingFilter *filter, GPtrArray *page) {
  if (filter->has_overflowed && page->len > 0)
    forget_before(filter, ((const QfsRecord *)page->pdata[0])->key);
  if (page->len > 0) {
    g_free(filter->reached);
    filter->reached = g_strdup(((const QfsRecord *)page->pdata[page->len - 1])->key);
  }
  for (guint i = page->len; filter->bytes > 0 && i-- > 0;)
    if (g_tree_lookup(filter->keys, ((const QfsRecord *)page->pdata[i])->key))
      g_ptr_array_remove_index(page, i);
}
