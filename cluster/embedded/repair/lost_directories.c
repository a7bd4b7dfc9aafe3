/* lost_directories.c - recreates lost directories whose entries have survived.
 *
 * A directory's record and its entries are stored on different replicas. If all replicas of the
 * record are evicted, the directory's name is lost, but the keys of its entries still contain
 * its number. Only data loss leaves such orphans, because a directory is removed only when it is
 * empty, and nothing is created in a directory that does not exist. A directory with that number
 * is therefore created in "lost+found", and is named after the number. Both get mode 0700, because
 * the lost directory or one of its ancestors may have been private.
 *
 * A power failure can also lose a new directory and keep an unsynced file in it, so the
 * directories of all recovered records are checked after a recovery.
 *
 * The creation is an ordinary one. Under the lock of the new name, it checks again that the
 * directory has entries (QFS_CREATE_NOT_EMPTY), so a concurrent removal of entries is ordered
 * either before or after it.
 */
#include "cluster/embedded/repair/lost_directories.h"
#include "cluster/embedded/cache/directory_cache.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/repair/repair_private.h"
#include "cluster/embedded/repair/scrub.h"
#include "cluster/embedded/replication/op.h"
#include "cluster/embedded/requests/directories.h"
#include "cluster/embedded/requests/requests.h"

#include <sys/stat.h>

#define LOST_AND_FOUND "lost+found"

typedef struct {
  guint left; /* Number of directories that are still being checked or created. */
  /* Some directory could not be checked or created because of a temporary error. */
  gboolean failed;
  QfsOrphansDone done;
  gpointer data;
} Search;

typedef struct {
  Search *search;
  guint64 number;
  /* Attributes of one surviving entry of the lost directory. The recreated directory gets the
   * same owner. */
  QfsAttr attr;
} Lost;

static void answered(QfsCoordinator *c, Search *search) {
  if (--search->left > 0)
    return;
  search->done(c, !search->failed, search->data);
  g_free(search);
}

static void finish_directory(QfsCoordinator *c, Lost *lost, QfsStatus status) {
  Search *search = lost->search;
  search->failed = search->failed || status == QFS_NO_QUORUM || status == QFS_UNKNOWN;
  g_free(lost);
  answered(c, search);
}

static void make(QfsCoordinator *c, Lost *lost, char *key, guint64 number, guint flags,
                 QfsInternalDone made) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_CREATE, key, NULL, NULL);
  const gint64 now_ns = c->env->wall_ms(c->env) * 1000000;
  g_free(key);
  request->create.kind = QFS_KIND_DIRECTORY;
  request->create.file.number = number;
  request->flags.create = flags;
  request->create.file.attr = (QfsAttr){.mode = S_IFDIR | 0700,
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
    c->stat.recreated_directories++;
    qfs_log(c, G_LOG_LEVEL_WARNING,
            "a directory was lost; its surviving contents are now in " LOST_AND_FOUND
            "/%" G_GUINT64_FORMAT,
            lost->number);
    qfs_invalidate_caches(c, request->key);
  }
  finish_directory(c, lost, status);
}

static void place_made(QfsCoordinator *c, const QfsRequest *request, gpointer data) {
  Lost *lost = data;
  const QfsStatus status = request->status;
  const QfsRecord *place = request->record;
  if (place == NULL || place->kind != QFS_KIND_DIRECTORY) {
    finish_directory(c, lost, status);
    return;
  }
  if (status == QFS_OK)
    qfs_invalidate_caches(c, request->key);
  g_autofree char *name = g_strdup_printf("%" G_GUINT64_FORMAT, lost->number);
  make(c, lost, qfs_key_in(place->number, name), lost->number, QFS_CREATE_NOT_EMPTY,
       directory_made);
}

static void fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  if (status == QFS_OK && record == NULL)
    make(c, data, g_strdup(LOST_AND_FOUND), 0, 0, place_made);
  else
    finish_directory(c, data, status);
}

void qfs_lost_directories_search(QfsCoordinator *c, GHashTable *children, QfsOrphansDone done,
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

/* ---- After a recovery ---- */

void qfs_lost_directories_note_recovered(QfsCoordinator *c, const GPtrArray *records) {
  for (guint i = 0; i < records->len; i++) {
    QfsRecord *record = records->pdata[i];
    const guint64 dir = qfs_key_dir(record->key);
    if (dir <= QFS_ROOT_NUMBER || !qfs_record_exists(record))
      continue;
    if (c->repair->recovered_children == NULL)
      c->repair->recovered_children =
          g_hash_table_new_full(NULL, NULL, NULL, (GDestroyNotify)qfs_record_unref);
    g_hash_table_insert(c->repair->recovered_children, (gpointer)(gsize)dir,
                        qfs_record_ref(record));
  }
}

static void recovered_searched(QfsCoordinator *c, gboolean all, gpointer unused) {
  /* If the search was incomplete, leave it to a scrub, which repeats it until it succeeds. */
  if (!all && !c->closing)
    qfs_scrub_after_loss(c);
}

void qfs_lost_directories_consider(QfsCoordinator *c) {
  if (c->repair->recovered_children == NULL || !qfs_can_replicate(c) || !qfs_accepts_writes(c) ||
      c->closing)
    return;
  g_autoptr(GHashTable) children = g_steal_pointer(&c->repair->recovered_children);
  qfs_lost_directories_search(c, children, recovered_searched, NULL);
}
