/* sidecars.c - selects the sidecars of a database. See deleted.h. */
#include "fs/cli/history/trash/trash_private.h"
#include "storage/record/xattrs.h"

const char *const qfs_sidecar_suffixes[QFS_SIDECARS] = {"-journal", "-wal", "-shm"};

static gboolean expires(const QfsRecord *record) {
  gsize len;
  return qfs_xattrs_find(record->xattrs, QFS_XATTR_DEADLINE, &len) != NULL;
}

/* Returns TRUE if `deletion`, which precedes that of `database`, may be a part of the same removal. */
static gboolean went_just_before(const Selection *selection, const QfsRecord *deletion,
                                 const QfsRecord *database) {
  const gint64 start_ns =
      selection->first != NULL ? selection->time_ns : qfs_trash_entry_time(database);
  return qfs_trash_entry_time(deletion) > start_ns - QFS_REMOVAL_PAUSE_NS;
}

/* Returns TRUE if the sidecar that ended with `deletion` must return with the entry `database`. */
static gboolean belongs_to(const Selection *selection, QfsSidecar kind, const QfsRecord *deletion,
                           const QfsRecord *database) {
  /* Deleting a journal commits its transaction. The mtime of the database would miss a backup that `cp -p`
   * has written over it. */
  return is_later(deletion, database) ||
         (kind != QFS_SIDECAR_JOURNAL && went_just_before(selection, deletion, database) &&
          database->attr.ctime_ns <= qfs_trash_entry_time(deletion));
}

/* Returns the entry or the current file of a sidecar that must return with the entry `database`, or
 * NULL. Notes if the trash may lack the right one. */
static const QfsRecord *choose_sidecar(Selection *selection, QfsSidecar kind, QfsDeleted *sidecar,
                                       const QfsRecord *database) {
  const guint64 number = directory_of(database);
  const gint64 time_ns = qfs_trash_entry_time(database);
  g_autoptr(GPtrArray) entries = entries_in(sidecar->entries, number),
                       losses = entries_in(sidecar->losses, number);
  const QfsRecord *entry = NULL, *live = sidecar->live;
  for (guint i = 0; i < entries->len; i++) {
    const QfsRecord *other = entries->pdata[i];
    if (!is_directory(other) && other->attr.btime_ns <= time_ns)
      entry = other;
  }
  if (entry != NULL && is_later(entry, database))
    return entry;
  const gboolean has_stayed =
      live != NULL && live->attr.btime_ns <= time_ns && directory_of(live) == number;
  if (has_stayed && live->attr.ctime_ns <= time_ns)
    return live;
  /* A process that deletes a journal and then its database has probably committed nothing. */
  gboolean is_lost =
      has_stayed || (kind == QFS_SIDECAR_JOURNAL && entry != NULL && entry->attr.size > 0 &&
                     qfs_trash_entry_process(entry) == qfs_trash_entry_process(database) &&
                     went_just_before(selection, entry, database));
  for (guint i = 0; i < losses->len; i++)
    is_lost |= ((const QfsRecord *)losses->pdata[i])->attr.btime_ns <= time_ns &&
               (entry == NULL || is_later(losses->pdata[i], entry)) &&
               belongs_to(selection, kind, losses->pdata[i], database);
  if (kind != QFS_SIDECAR_SHM && is_lost) /* SQLite rebuilds the index. */
    g_ptr_array_add(selection->result.uncertain, sidecar);
  /* The database's own program may have gone on writing to it. A copy puts no original at risk. */
  if (has_stayed && !selection->in_place)
    return live;
  return !is_lost && entry != NULL && belongs_to(selection, kind, entry, database) ? entry : NULL;
}

/* Returns a new array of the sidecars that return with the selected `entry` of `node`, or NULL. The
 * named database gets them even if it exists, because `restore` replaces it. */
GPtrArray *select_sidecars(Selection *selection, const QfsDeleted *node, const QfsRecord *entry) {
  if (entry == NULL || is_directory(entry) ||
      (selection->in_place && !node->is_database && (node->live != NULL || expires(entry))))
    return NULL;
  GPtrArray *nodes = NULL;
  for (QfsSidecar kind = 0; kind < QFS_SIDECARS; kind++) {
    QfsDeleted *sidecar = node->sidecars[kind];
    const QfsRecord *file =
        sidecar != NULL ? choose_sidecar(selection, kind, sidecar, entry) : NULL;
    if (file == NULL)
      continue;
    g_hash_table_add(selection->result.sidecars, sidecar);
    if (file != sidecar->live && is_exposed(selection, sidecar, file)) {
      g_ptr_array_add(selection->result.exposed, sidecar);
    } else {
      nodes = nodes != NULL ? nodes : g_ptr_array_new_with_free_func(restore_node_free);
      add_node(nodes, sidecar, file != sidecar->live ? file : NULL, NULL);
    }
  }
  return nodes;
}

/* Notes a missing sidecar unless its database, which sorts before it, has selected it. */
void withhold(QfsRemoval *removal, const QfsDeleted *sidecar) {
  if (sidecar->live == NULL && qfs_deleted_lost(sidecar) == NULL &&
      !g_hash_table_contains(removal->sidecars, sidecar))
    add_node(removal->withheld, sidecar, qfs_deleted_entry(sidecar, 1), NULL);
}
