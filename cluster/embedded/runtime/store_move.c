/* store_move.c - finds the replicas whose directories have changed since the last mount, and
 * moves those that the mount options have assigned to another directory. */
#include "cluster/embedded/runtime/store_private.h"

#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/runtime/store_recovery.h"
#include "storage/label.h"
#include "storage/os/owner.h"
#include "storage/os/plain_file.h"
#include "storage/sqlite/tables/quarantine.h"

#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <string.h>
#include <unistd.h>

/* Returns TRUE if the replica in the node's directory can be recognized as the node's own without
 * opening it, which would fail if it is damaged, and would convert it if it is old. */
static gboolean looks_like_own(const QfsStore *store, guint node) {
  const char *dir = store->node_dirs[node - 1];
  QfsReplicaLabel label;
  QfsStoreConf copy = {0};
  if (qfs_replica_label(dir, "replica.db", &label) && label.is_intact)
    return label.node == node && strcmp(label.store, store->conf.uuid) == 0;
  const gboolean is_own =
      qfs_store_conf_read_copy(store->dir, dir, &copy) && strcmp(copy.uuid, store->conf.uuid) == 0;
  qfs_store_conf_clear(&copy);
  return is_own;
}

/* Checks that the replica found in a node's new directory belongs to that node, as it does if
 * the user moved it there. */
static gboolean check_identity(const QfsStore *store, guint node, GError **error) {
  if (looks_like_own(store, node))
    return TRUE;
  const char *dir = store->node_dirs[node - 1];
  g_autoptr(GError) failure = NULL;
  g_autoptr(QfsReplica) replica = qfs_sqlite_replica_open(dir, node, FALSE, FALSE, &failure);
  g_autofree QfsNodeMeta *meta = g_new0(QfsNodeMeta, 1);
  g_autofree char *what = NULL;
  if (replica == NULL || !replica->ops->meta_load(replica, meta, &failure))
    what = g_strdup_printf("contains a replica that cannot be used: %s", failure->message);
  else if (meta->node != node)
    what = g_strdup_printf("holds the replica of node %u", meta->node);
  else if (meta->has_view && strcmp(meta->view.store, store->conf.uuid) != 0) {
    g_autofree char *advice = qfs_store_foreign_advice(store->dir, dir);
    what = g_strdup_printf("already holds a replica of another store; %s", advice);
  }
  if (what == NULL)
    return TRUE;
  g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG, "node%u=%s %s", node, dir, what);
  return FALSE;
}

/* A replica with more unreadable pages than this is not moved. It is rebuilt if the other nodes
 * have its data, and otherwise the store fails to open. */
#define BAD_PAGES_MAX 256
#define PAGE_BYTES 4096
/* When a store with one replica per key moves a node, failed reads are retried for this many
 * seconds in total, in case the error is temporary. */
#define ONLY_COPY_WAIT_SECONDS 20
/* If more consecutive pages than this, or a whole file, are unreadable, the disk may be offline.
 * The move of an only copy then fails instead of replacing those pages with zeros. */
#define ONLY_COPY_RUN_MAX 16

/* The read errors met while a replica is being moved, and how many of them are tolerated. */
typedef struct {
  guint bad_pages, bad_pages_max;
  gboolean is_only_copy;
  guint waited_seconds;
  guint run; /* The number of bad pages since the last good one. */
  gboolean is_unreadable;
} SourceDamage;

/* Copies bytes from the current offset of `from` to `to`, up to offset `end` or the end of the
 * file. An unreadable page becomes zeros, which the node later repairs like any corruption. */
static gboolean copy_bytes(int from, int to, off_t end, SourceDamage *damage) {
  g_autofree char *buffer = g_malloc(1 << 20);
  for (off_t at = lseek(from, 0, SEEK_CUR); at < end;) {
    const gsize page = (gsize)MIN(end - at, PAGE_BYTES);
    gssize n = pread(from, buffer, (gsize)MIN(end - at, 1 << 20), at);
    if (n < 0)
      n = pread(from, buffer, page, at);
    if (n < 0 && errno == EIO && damage->is_only_copy &&
        damage->waited_seconds < ONLY_COPY_WAIT_SECONDS) {
      damage->waited_seconds++;
      g_usleep(G_USEC_PER_SEC);
      continue;
    }
    damage->run = n < 0 ? damage->run + 1 : 0;
    const gboolean may_be_outage =
        damage->run > ONLY_COPY_RUN_MAX || (off_t)damage->run * PAGE_BYTES >= end;
    if (n < 0 && errno == EIO && ++damage->bad_pages <= damage->bad_pages_max &&
        !(damage->is_only_copy && may_be_outage)) {
      memset(buffer, 0, page);
      n = (gssize)page;
    }
    damage->is_unreadable = n < 0;
    if (n <= 0)
      return n == 0;
    if (!qfs_write_all(to, buffer, (gsize)n))
      return FALSE;
    at += n;
  }
  return TRUE;
}

/* Copies a file and preserves its holes, so that deleted data takes no space in the copy either. */
static gboolean copy_with_holes(int from, int to, SourceDamage *damage) {
  off_t data = 0, hole = 0;
  while ((data = lseek(from, hole, SEEK_DATA)) >= 0) {
    hole = lseek(from, data, SEEK_HOLE);
    if (hole < 0 || lseek(from, data, SEEK_SET) < 0 || lseek(to, data, SEEK_SET) < 0 ||
        !copy_bytes(from, to, hole, damage))
      return FALSE;
  }
  return errno == ENXIO && ftruncate(to, lseek(from, 0, SEEK_END)) == 0 && fsync(to) == 0;
}

/* Copies the file whose name is "replica.db" followed by `suffix`. */
static gboolean copy_file(const char *from_dir, const char *to_dir, const char *suffix,
                          SourceDamage *damage) {
  g_autofree char *from = g_strdup_printf("%s/replica.db%s", from_dir, suffix);
  g_autofree char *to = g_strdup_printf("%s/replica.db%s", to_dir, suffix);
  g_autofree char *part = g_strconcat(to, ".part", NULL);
  const int source = qfs_plain_file_open(from, O_RDONLY);
  if (source < 0) {
    /* The side files are optional, but the database must exist. */
    const gboolean is_needed = errno != ENOENT || *suffix == '\0';
    damage->is_unreadable |= is_needed;
    return !is_needed;
  }
  g_unlink(part); /* An interrupted move may have left this file. */
  const int target = qfs_plain_file_open(part, O_RDWR | O_CREAT | O_EXCL);
  gboolean ok = target >= 0 && copy_with_holes(source, target, damage);
  ok = ok && g_rename(part, to) == 0;
  const int err = errno;
  close(source);
  if (target >= 0)
    close(target);
  errno = err;
  return ok;
}

/* Fails if the node's chunk file is in `to` and no longer in `from`, as when the user has moved
 * only some of the files. move_replica would mistake that file for the remains of an interrupted
 * move, and delete it. */
static gboolean check_chunk_file_is_not_moved(guint node, const char *from, const char *to,
                                              GError **error) {
  g_autofree char *source = g_build_filename(from, "replica.db-data", NULL),
                  *target = g_build_filename(to, "replica.db-data", NULL);
  if (qfs_presence(target, NULL) != QFS_PRESENT || qfs_presence(source, NULL) == QFS_PRESENT)
    return TRUE;
  g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
              "cannot move node %u, because %s would be deleted; move that file back to %s, or "
              "delete it if it is not this node's",
              node, target, from);
  return FALSE;
}

/* Copies a node's replica from `from` to its new directory. replica.db is copied last, after the
 * other files are durable, so its presence implies a complete replica even after a power
 * failure. The store is locked, so the files are not in use.
 *
 * A read error may be temporary. The move therefore fails if so many nodes were partly unreadable
 * that they could be the only ones with some data, that is, a write quorum. The first such node may
 * always be moved with a limited number of bad pages, even if the store has no other copies,
 * because a dying disk is the usual reason for moving a node. */
static gboolean move_replica(QfsStore *store, guint node, const char *from, GError **error) {
  static const char *const suffixes[] = {QFS_REPLICA_SIDE_SUFFIXES};
  const char *to = store->node_dirs[node - 1];
  const gboolean has_copies =
      qfs_node_set_count(store->unread) + 1 < qfs_write_quorum(store->conf.replicas);
  SourceDamage damage = {.bad_pages_max = has_copies || store->unread == 0 ? BAD_PAGES_MAX : 0,
                         .is_only_copy = store->conf.replicas == 1};
  gboolean ok = TRUE;
  const gboolean is_new_dir = !g_file_test(to, G_FILE_TEST_EXISTS);
  if (!check_chunk_file_is_not_moved(node, from, to, error) ||
      !qfs_store_parent_is_there(store, node, error) || !qfs_store_make_dirs(store, to, error))
    return FALSE;
  if (is_new_dir)
    /* Giving the directory to the store's owner is safe, because its path comes from a mount option
     * and not from store.conf, which the owner can edit. */
    qfs_owner_grant(to);
  /* From here on, the copy of the replica must be deleted again if opening the store fails. */
  store->previous_dirs[node - 1] = g_strdup(from);
  for (guint i = 0; ok && i < G_N_ELEMENTS(suffixes); i++) {
    /* A log that an interrupted move has left must not be mistaken for the log of this replica. */
    g_autofree char *left = g_strdup_printf("%s/replica.db%s", to, suffixes[i]);
    g_unlink(left);
    ok = copy_file(from, to, suffixes[i], &damage);
  }
  if (ok && qfs_store_sync_dir(to, NULL) && copy_file(from, to, "", &damage) &&
      qfs_store_sync_dir(to, NULL)) {
    g_message("node %u: moved its replica from %s to %s", node, from, to);
    if (damage.bad_pages > 0) {
      g_warning("node %u: %u pages could not be read, so the old files in %s are kept", node,
                damage.bad_pages, from);
      store->unread |= QFS_NODE_BIT(node);
    }
    return TRUE;
  }
  const int err = errno;
  qfs_replica_remove_own(to, store->conf.uuid);
  g_clear_pointer(&store->previous_dirs[node - 1], g_free);
  if (damage.is_unreadable && !has_copies) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                "cannot move node %u, because %s cannot be read completely (%s) and may hold the "
                "last copy of some data; check the disk and try again, or %s",
                node, from, g_strerror(err),
                store->unread != 0 ? "move one node at a time and run a scrub after each"
                                   : "copy its files to the new directory with ddrescue first");
    return FALSE;
  }
  if (damage.is_unreadable) {
    store->unread |= QFS_NODE_BIT(node);
    g_warning(
        "node %u: cannot read its replica in %s (%s); rebuilding it in %s from the other nodes",
        node, from, g_strerror(err), to);
    return TRUE;
  }
  qfs_store_set_errno_error(error, "move a replica to", to, err);
  return FALSE;
}

gboolean qfs_store_relocate_replicas(QfsStore *store, const QfsEngineConfig *config,
                                     char *const *previous_dirs, GError **error) {
  for (guint i = 0; i < config->nodes; i++) {
    const char *dir = store->node_dirs[i];
    g_autofree char *fallback = qfs_default_node_dir(store->dir, i + 1);
    const char *previous = previous_dirs[i] != NULL ? previous_dirs[i] : fallback;
    if (config->node_dirs[i] == NULL || (i < store->conf.places && strcmp(dir, previous) == 0))
      continue;
    gboolean holds;
    if (!qfs_store_look_for_replica(dir, &holds, error) ||
        !(holds ? check_identity(store, i + 1, error)
                : qfs_store_parent_is_there(store, i + 1, error)))
      return FALSE;
  }
  for (guint i = 0; i < MIN(config->nodes, store->conf.places); i++) {
    g_autofree char *fallback = qfs_default_node_dir(store->dir, i + 1);
    const char *previous = previous_dirs[i] != NULL ? previous_dirs[i] : fallback;
    gboolean is_in_place = TRUE;
    if (strcmp(store->node_dirs[i], previous) != 0 &&
        !qfs_store_look_for_replica(store->node_dirs[i], &is_in_place, error))
      return FALSE;
    if (!is_in_place && qfs_find_replica(previous) != QFS_ABSENT &&
        !qfs_store_may_be_of_original(store, &store->conf, previous) &&
        !qfs_replica_is_foreign(previous, store->conf.uuid) &&
        !move_replica(store, i + 1, previous, error))
      return FALSE;
  }
  return TRUE;
}

gboolean qfs_store_check_resize(const QfsStore *store, char *const *previous_dirs, GError **error) {
  guint there = 0;
  for (guint i = 0; i < store->conf.nodes; i++) {
    g_autofree char *fallback = qfs_default_node_dir(store->dir, i + 1);
    there += (store->node_dirs[i] != NULL && qfs_holds_replica(store->node_dirs[i])) ||
             qfs_holds_replica(previous_dirs[i] != NULL ? previous_dirs[i] : fallback);
  }
  if (!qfs_store_is_resized(store) || there >= store->conf.nodes / 2 + 1)
    return TRUE;
  g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
              "store %s has %u nodes and %u replicas; changing to nodes=%u, replicas=%u requires a "
              "majority of its nodes, but only %u are available",
              store->dir, store->conf.nodes, store->conf.replicas, store->nodes, store->replicas,
              there);
  return FALSE;
}

static void exchange(char **dirs, guint i, guint j) {
  char *dir = dirs[i];
  dirs[i] = dirs[j];
  dirs[j] = dir;
}

void qfs_store_find_replicas(QfsStore *store) {
  const guint n = store->conf.places;
  g_autofree QfsReplicaLabel *label = g_new0(QfsReplicaLabel, n);
  for (guint i = 0; i < n; i++)
    if (!qfs_replica_label(store->node_dirs[i], "replica.db", &label[i]) || !label[i].is_intact ||
        (label[i].store[0] != '\0' && strcmp(label[i].store, store->conf.uuid) != 0))
      label[i].node = 0;
  for (guint i = 0; i < n; i++)
    for (guint own = label[i].node; own != 0 && own <= n && label[own - 1].node != own;
         own = label[i].node) {
      const QfsReplicaLabel there = label[own - 1];
      label[own - 1] = label[i];
      label[i] = there;
      exchange(store->node_dirs, i, own - 1);
      exchange(store->previous_dirs, i, own - 1);
      if ((store->unread & (QFS_NODE_BIT(i + 1) | QFS_NODE_BIT(own))) != 0)
        store->unread |= QFS_NODE_BIT(i + 1) | QFS_NODE_BIT(own);
      store->is_exchanged = TRUE;
      g_message("node %u: found its replica in %s", own, store->node_dirs[own - 1]);
    }
}

gboolean qfs_store_check_owners(const QfsStore *store, GError **error) {
  g_autoptr(GString) wrong = g_string_new(NULL);
  gboolean is_other_store = FALSE;
  guint right = 0;
  for (guint i = 0; i < store->conf.places; i++) {
    const char *dir = store->node_dirs[i], *comma = wrong->len > 0 ? ", " : "";
    QfsReplicaLabel label;
    if (!qfs_replica_label(dir, "replica.db", &label) || !label.is_intact)
      continue;
    const gboolean is_foreign = *label.store != '\0' && strcmp(label.store, store->conf.uuid) != 0;
    if (is_foreign)
      g_string_append_printf(wrong, "%s%s holds a replica of another store", comma, dir);
    else if (label.node != i + 1)
      g_string_append_printf(wrong,
                             "%s%s is the directory of node %u but holds the replica of node %u",
                             comma, dir, i + 1, label.node);
    else
      right++;
    is_other_store |= is_foreign;
  }
  if (wrong->len == 0 || right >= store->conf.places / 2 + 1)
    return TRUE;
  g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED, "store %s: %s: %s", store->dir,
              wrong->str,
              is_other_store ? "restore the store.conf that belongs to these replicas, or the "
                               "replicas that belong to this store.conf"
                             : "mount each disk at its usual place, or give the directory of each "
                               "of these nodes with -o nodeI=DIR");
  return FALSE;
}
