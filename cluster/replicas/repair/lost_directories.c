/* lost_directories.c - directories that were lost, while something in them was not.
 *
 * A directory's record has other holders than what is in it. When all of them were evicted nobody
 * knows its name any more, but what is in it has its number. Only a loss leaves such orphans: a
 * directory is removed when it is empty, and nothing is made in one that is absent. So a directory
 * of that number is made in "lost+found", and called by it.
 *
 * That is an ordinary creation. With the lock of its name it looks once more whether something is
 * in it (QFS_CREATE_NOT_EMPTY): what users remove meanwhile comes before that, or after.
 */
#include "cluster/replicas/coordinator_private.h"
#include "storage/broken.h"

#include <sys/stat.h>

#define LOST_AND_FOUND "lost+found"

typedef struct {
  guint left;      /* directories still to be answered for */
  gboolean failed; /* some could not be looked at, or not be made, for now */
  QfsOrphansDone done;
  gpointer data;
} Search;

typedef struct {
  Search *search;
  guint64 number;
  QfsAttr attr; /* of what is in it */
} Lost;

static void answered(QfsCoordinator *c, Search *search) {
  if (--search->left > 0)
    return;
  search->done(c, !search->failed, search->data);
  g_free(search);
}

static void over(QfsCoordinator *c, Lost *lost, QfsStatus status) {
  Search *search = lost->search;
  search->failed = search->failed || status == QFS_NO_QUORUM || status == QFS_UNKNOWN;
  g_free(lost);
  answered(c, search);
}

static void make(QfsCoordinator *c, Lost *lost, char *key, guint64 number, guint flags,
                 QfsOwnDone made) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_CREATE, key, NULL, NULL);
  const gint64 now_ns = c->env->wall_ms(c->env) * 1000000;
  g_free(key);
  request->kind = QFS_KIND_DIRECTORY;
  request->number = number;
  request->flags = flags;
  request->attr = (QfsAttr){.mode = S_IFDIR | 0755,
                            .uid = lost->attr.uid,
                            .gid = lost->attr.gid,
                            .atime_ns = now_ns,
                            .mtime_ns = now_ns,
                            .ctime_ns = now_ns,
                            .btime_ns = now_ns};
  request->now_ns = now_ns;
  qfs_op_change(c, request, made, lost);
}

static void directory_made(QfsCoordinator *c, const QfsRequest *request, gpointer data) {
  Lost *lost = data;
  const QfsStatus status = request->status;
  if (status == QFS_OK) {
    c->stat.remade_directories++;
    qfs_log(c, G_LOG_LEVEL_WARNING,
            "a directory was lost, and something in it was not: that is in " LOST_AND_FOUND
            "/%" G_GUINT64_FORMAT " now",
            lost->number);
    if (c->config.watch != NULL)
      c->config.watch(request->key, c->config.watch_data);
  }
  over(c, lost, status);
}

static void place_made(QfsCoordinator *c, const QfsRequest *request, gpointer data) {
  Lost *lost = data;
  const QfsStatus status = request->status;
  const QfsRecord *place = request->record;
  if (place == NULL || place->kind != QFS_KIND_DIRECTORY) {
    over(c, lost, status);
    return;
  }
  if (status == QFS_OK && c->config.watch != NULL)
    c->config.watch(request->key, c->config.watch_data);
  g_autofree char *name = g_strdup_printf("%" G_GUINT64_FORMAT, lost->number);
  make(c, lost, qfs_key_in(place->number, name), lost->number, QFS_CREATE_NOT_EMPTY,
       directory_made);
}

static void fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  if (status == QFS_OK && record == NULL && !BROKEN(orphans_stay_lost))
    make(c, data, g_strdup(LOST_AND_FOUND), 0, 0, place_made);
  else
    over(c, data, status);
}

void qfs_orphans_search(QfsCoordinator *c, GHashTable *children, QfsOrphansDone done,
                        gpointer data) {
  Search *search = g_new(Search, 1);
  *search = (Search){.left = 1, .done = done, .data = data};
  GHashTableIter iter;
  gpointer number, child;
  g_autoptr(GArray) all = g_array_new(FALSE, FALSE, sizeof(Lost *));
  g_hash_table_iter_init(&iter, children);
  while (g_hash_table_iter_next(&iter, &number, &child)) {
    Lost *lost = g_new(Lost, 1);
    *lost = (Lost){search, (guint64)(gsize)number, ((const QfsRecord *)child)->attr};
    g_array_append_val(all, lost);
  }
  search->left += all->len;
  for (guint i = 0; i < all->len; i++) {
    Lost *lost = g_array_index(all, Lost *, i);
    qfs_directory_fetch(c, lost->number, fetched, lost);
  }
  answered(c, search);
}
