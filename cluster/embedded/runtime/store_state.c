/* store_state.c - saves what changes while a store is open: its layout, its settings, a possible
 * loss of data, and the notes of the background jobs. */
#include "cluster/embedded/runtime/store_private.h"

#include "cluster/embedded/runtime/node_dir.h"
#include "cluster/embedded/runtime/store_guard.h"
#include "storage/os/checked_file.h"
#include "storage/sqlite/tables/quarantine.h"

#include <glib/gstdio.h>
#include <stdio.h>

/* Writes store.conf. The caller holds conf_lock. */
static gboolean write_conf(QfsStore *store, guint places, GError **error) {
  QfsStoreConf conf = store->conf;
  conf.evicted_nodes = qfs_store_loss(store, &conf.evicted_ms);
  conf.creating = FALSE;
  conf.nodes = store->nodes;
  conf.replicas = store->replicas;
  conf.places = places;
  if (!qfs_store_conf_write(store->dir, &conf, error))
    return FALSE;
  store->conf = conf;
  if (store->guard != NULL)
    qfs_store_guard_set_conf(store->guard, &conf);
  return TRUE;
}

/* The returned text of store.conf describes the store as it will be once it has finished
 * opening. */
char *qfs_store_describe(QfsStore *store) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&store->conf_lock);
  QfsStoreConf conf = store->conf;
  conf.creating = FALSE;
  conf.nodes = store->nodes;
  conf.replicas = store->replicas;
  conf.places = qfs_store_places(store);
  return qfs_store_conf_to_text(store->dir, &conf);
}

GError *qfs_store_fault(const QfsStore *store) {
  return store->guard != NULL ? qfs_store_guard_fault(store->guard) : NULL;
}

gboolean qfs_store_ready(QfsStore *store, GError **error) {
  /* Once store.conf lists an added node, no later mount takes it for new. If its directory cannot be
   * claimed, the node reports that when it starts. */
  QFS_FOR_EACH_NODE (node, store->placed)
    if (!qfs_node_dir_is_claimed(store->node_dirs[node - 1]))
      qfs_node_dir_claim(store->node_dirs[node - 1], NULL);
  g_mutex_lock(&store->conf_lock);
  store->ready = write_conf(store, qfs_store_places(store), error);
  /* Set `guard` under the lock, because the thread of store_notes.c may already be running and
   * reads that field. */
  if (store->ready && qfs_sqlite_replica_syncs())
    store->guard = qfs_store_guard_new(store->dir, store->lock_fd, &store->conf);
  g_mutex_unlock(&store->conf_lock);
  if (!store->ready)
    return FALSE;
  for (guint i = 0; i < QFS_NODES_MAX; i++)
    if (store->previous_dirs[i] != NULL && !qfs_node_set_has(store->unread, i + 1))
      qfs_replica_remove(store->previous_dirs[i], store->conf.uuid);
  return TRUE;
}

gboolean qfs_store_resized(QfsStore *store, GError **error) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&store->conf_lock);
  g_assert(store->ready);
  /* If replicas were found in each other's directories, record the actual directory of each
   * remaining node. Otherwise that directory could be dropped from store.conf together with the
   * entry of a removed node. */
  for (guint i = 0; store->is_exchanged && i < store->nodes; i++) {
    g_free(store->conf.node_dirs[i]);
    store->conf.node_dirs[i] = g_strdup(store->node_dirs[i]);
  }
  return write_conf(store, store->nodes, error);
}

QfsSettings qfs_store_settings(QfsStore *store) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&store->conf_lock);
  return store->conf.settings;
}

gboolean qfs_store_save_settings(QfsStore *store, const QfsSettings *changes, GError **error) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&store->conf_lock);
  g_assert(store->ready);
  /* If the store's directory has been deleted or replaced, a store.conf at that path may belong
   * to another store and must not be overwritten. */
  g_autoptr(GError) fault = qfs_store_fault(store);
  if (fault != NULL) {
    g_set_error_literal(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED, fault->message);
    return FALSE;
  }
  const QfsSettings previous = store->conf.settings;
  const guint64 revision = store->conf.settings_revision;
  if (!qfs_settings_merge(&store->conf.settings, changes))
    return TRUE;
  /* The revision number of the settings is based on the clock, so that it keeps increasing even
   * if store.conf was restored from an old copy. */
  store->conf.settings_revision = MAX(revision + 1, (guint64)g_get_real_time() / 1000);
  if (write_conf(store, store->conf.places, error))
    return TRUE;
  store->conf.settings = previous;
  store->conf.settings_revision = revision;
  return FALSE;
}

QfsNodeSet qfs_store_loss(const QfsStore *store, gint64 *out_ms) {
  *out_ms = __atomic_load_n(&store->evicted_ms, __ATOMIC_SEQ_CST);
  return __atomic_load_n(&store->evicted_nodes, __ATOMIC_SEQ_CST);
}

/* Records a possible loss of data in store.conf. If the store is not ready yet, qfs_store_ready
 * writes it later. */
static gboolean set_loss(QfsStore *store, QfsNodeSet nodes, gint64 at_ms, GError **error) {
  __atomic_store_n(&store->evicted_ms, at_ms, __ATOMIC_SEQ_CST);
  __atomic_store_n(&store->evicted_nodes, nodes, __ATOMIC_SEQ_CST);
  return !store->ready || write_conf(store, store->conf.places, error);
}

void qfs_store_note_loss(QfsStore *store, QfsNodeSet nodes) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&store->conf_lock);
  g_autoptr(GError) error = NULL;
  gint64 at_ms;
  const QfsNodeSet noted = qfs_store_loss(store, &at_ms);
  if ((nodes & ~noted) != 0 &&
      !set_loss(store, noted | nodes, noted != 0 ? at_ms : g_get_real_time() / 1000, &error))
    g_warning("cannot record on disk that data may have been lost: %s", error->message);
}

gboolean qfs_store_forget_loss(QfsStore *store, GError **error) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&store->conf_lock);
  gint64 at_ms;
  const QfsNodeSet noted = qfs_store_loss(store, &at_ms);
  if (set_loss(store, 0, 0, error))
    return TRUE;
  set_loss(store, noted, at_ms, NULL); /* The warning stays if its dismissal cannot be saved. */
  return FALSE;
}

/* The time at which a job last ended is kept outside store.conf, because losing it only costs one
 * extra run. A damaged file counts as lost. */
static gint64 read_time(const QfsStore *store, const char *name) {
  g_autofree char *path = g_build_filename(store->dir, name, NULL),
                  *text = qfs_checked_file_read(path, store->conf.uuid);
  return text != NULL ? MAX(g_ascii_strtoll(text, NULL, 10), 0) : 0;
}

static gboolean write_time(const QfsStore *store, const char *name, gint64 at_ms,
                           GFileSetContentsFlags flags, GError **error) {
  g_autofree char *path = g_build_filename(store->dir, name, NULL);
  g_autofree char *text = g_strdup_printf("%" G_GINT64_FORMAT "\n", at_ms);
  return qfs_checked_file_write(path, store->conf.uuid, text, flags, error);
}

gint64 qfs_store_scrubbed_ms(const QfsStore *store) {
  return read_time(store, "scrubbed");
}

gint64 qfs_store_collected_ms(const QfsStore *store) {
  return read_time(store, "collected");
}

/* A collection may end every minute, so this neither waits for a sync nor logs a failure. */
void qfs_store_note_collection(QfsStore *store, gint64 at_ms) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&store->conf_lock);
  g_autoptr(GError) fault = qfs_store_fault(store);
  if (fault == NULL)
    write_time(store, "collected", at_ms, G_FILE_SET_CONTENTS_NONE, NULL);
}

void qfs_store_note_scrub(QfsStore *store, gint64 at_ms) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&store->conf_lock);
  /* After a fault, the directory is missing or may belong to another store. */
  g_autoptr(GError) fault = qfs_store_fault(store);
  if (fault != NULL)
    return;
  g_autoptr(GError) error = NULL;
  if (!write_time(store, "scrubbed", at_ms, G_FILE_SET_CONTENTS_CONSISTENT, &error))
    g_message("cannot record the time of the last scrub: %s", error->message);
  g_clear_error(&error);
  if (store->ready && !write_conf(store, store->conf.places, &error))
    g_warning("cannot repair store.conf: %s", error->message);
}

#define HEX "%" G_GINT64_MODIFIER "x"
#define ROW_FORMAT HEX " " HEX " " HEX " " HEX "\n"

GArray *qfs_store_unreadable_rows(const QfsStore *store) {
  g_autofree char *path = g_build_filename(store->dir, "unreadable", NULL),
                  *text = qfs_checked_file_read(path, store->conf.uuid);
  g_auto(GStrv) lines = g_strsplit(text != NULL ? text : "", "\n", -1);
  GArray *rows = g_array_new(FALSE, FALSE, sizeof(QfsChunk));
  for (char **line = lines; *line != NULL; line++) {
    QfsChunk row = {0};
    if (sscanf(*line, ROW_FORMAT, &row.object.placement, &row.object.unique, &row.index,
               &row.version) == 4 &&
        row.index <= G_MAXINT64)
      g_array_append_val(rows, row);
  }
  return rows;
}

void qfs_store_note_unreadable_rows(QfsStore *store, const GArray *rows) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&store->conf_lock);
  g_autofree char *path = g_build_filename(store->dir, "unreadable", NULL);
  g_autoptr(GError) fault = qfs_store_fault(store);
  g_autoptr(GString) text = g_string_new(NULL);
  for (guint i = 0; i < rows->len; i++) {
    const QfsChunk *row = &g_array_index(rows, QfsChunk, i);
    g_string_append_printf(text, ROW_FORMAT, row->object.placement, row->object.unique, row->index,
                           row->version);
  }
  if (fault == NULL && rows->len == 0)
    g_unlink(path);
  else if (fault == NULL)
    qfs_checked_file_write(path, store->conf.uuid, text->str, G_FILE_SET_CONTENTS_NONE, NULL);
}
