/* read_ahead.c - remembers the listed files whose inline data the mirror lacks. */
#include "cluster/etcd/requests/read_ahead.h"

#include <string.h>

/* Number of files to remember. All are forgotten when another one is listed. */
#define UNREAD_MAX 16384
/* Limits for one request. It transfers at most one more value's worth of data, and stays well below
 * etcd's default of 128 operations in a transaction. */
#define FILES_MAX 32
#define BYTES_MAX QFS_INLINE_MAX

static int compare_keys(gconstpointer a, gconstpointer b, gpointer data) {
  return strcmp(a, b);
}

void etcd_read_ahead_init(EtcdReadAhead *ahead, EtcdMirror *mirror) {
  *ahead = (EtcdReadAhead){.mirror = mirror,
                           .unread = g_tree_new_full(compare_keys, NULL, g_free, NULL)};
}

void etcd_read_ahead_clear(EtcdReadAhead *ahead) {
  g_tree_unref(ahead->unread);
}

void etcd_read_ahead_note_listed(EtcdReadAhead *ahead, const QfsRecord *record) {
  const EtcdKey tail = etcd_file_key(ETCD_TAILS, record->key);
  if (etcd_mirror_get(ahead->mirror, tail.text) != NULL)
    return;
  if (g_tree_nnodes(ahead->unread) >= UNREAD_MAX)
    g_tree_remove_all(ahead->unread);
  const gsize size = MIN(record->attr.size - record->tail_offset, QFS_INLINE_MAX);
  g_tree_replace(ahead->unread, g_strdup(tail.text), GSIZE_TO_POINTER(size));
}

void etcd_read_ahead_choose(EtcdReadAhead *ahead, const char *key, GPtrArray *keys) {
  const EtcdKey tail = etcd_file_key(ETCD_TAILS, key);
  if (!g_tree_remove(ahead->unread, tail.text))
    return;
  if (ahead->directory != qfs_key_dir(key)) {
    ahead->directory = qfs_key_dir(key);
    return;
  }
  gsize bytes = 0;
  for (guint i = 0; i < FILES_MAX; i++) {
    GTreeNode *node = g_tree_upper_bound(ahead->unread, tail.text);
    if (node == NULL || qfs_key_dir(etcd_key_file(g_tree_node_key(node))) != ahead->directory)
      return;
    bytes += GPOINTER_TO_SIZE(g_tree_node_value(node));
    if (bytes > BYTES_MAX)
      return;
    char *next = g_tree_node_key(node);
    g_tree_steal(ahead->unread, next);
    g_ptr_array_add(keys, next);
  }
}
