/* sidecars.c - selects the journal, write-ahead log and index that return with an SQLite database.
 *
 * SQLite applies whichever sidecars it finds, so one from another time damages the database. A sidecar is
 * therefore selected only together with the version of the database to which it belongs, or if it is the
 * named path. It follows the deletion of its database, because following the restore point could roll back
 * a commit.
 */
#include "fs/cli/history/trash/select_private.h"

/* One sidecar, and the entry of the database for which a version of it is sought. */
typedef struct {
  const Selection *selection;
  QfsSidecar kind;
  const QfsDeleted *sidecar;
  const QfsTrashRow *database;
} Search;

typedef struct {
  const QfsTrashRow *entry; /* The entry that returns, or NULL. */
  gboolean takes_live;      /* The current file is used instead. */
  gboolean is_uncertain;    /* The trash may lack the version that the database needs. */
} Choice;

/* Returns TRUE if a file with these properties was created next to the database before that was deleted. */
static gboolean has_met_database(const Search *search, guint64 directory, gint64 born_ns) {
  return directory == search->database->directory && born_ns <= search->database->time_ns;
}

/* Returns TRUE if `deletion`, which precedes that of the database, may be a part of the same removal. */
static gboolean went_just_before(const Search *search, const QfsTrashRow *deletion) {
  const Selection *selection = search->selection;
  const gint64 start_ns =
      selection->first != NULL ? selection->point_ns : search->database->time_ns;
  return deletion->time_ns > start_ns - QFS_REMOVAL_PAUSE_NS;
}

/* Returns TRUE if the sidecar that ended with `deletion` must return with the database. */
static gboolean belongs_to_database(const Search *search, const QfsTrashRow *deletion) {
  if (qfs_trash_row_is_later(deletion, search->database))
    return TRUE;
  /* Deleting a journal commits its transaction. */
  if (search->kind == QFS_SIDECAR_JOURNAL)
    return FALSE;
  /* The mtime of the database would miss a backup that `cp -p` has written over it. */
  const gboolean is_unchanged_since = search->database->changed_ns <= deletion->time_ns;
  return went_just_before(search, deletion) && is_unchanged_since;
}

/* Returns the last entry of the sidecar that has met the database, or NULL. */
static const QfsTrashRow *last_candidate(const Search *search) {
  const QfsTrashRow *entry;
  for (guint n = 1; (entry = qfs_deleted_entry(search->sidecar, n)) != NULL; n++)
    if (!entry->is_directory && has_met_database(search, entry->directory, entry->born_ns))
      return entry;
  return NULL;
}

/* A process that deletes a journal and then its database has probably committed nothing. */
static gboolean may_be_hot_journal(const Search *search, const QfsTrashRow *entry) {
  return search->kind == QFS_SIDECAR_JOURNAL && entry->file->attr.size > 0 &&
         entry->process == search->database->process && went_just_before(search, entry);
}

/* Returns TRUE if the database needs a lost sidecar that is later than `entry`, which may be NULL. */
static gboolean needs_lost_version(const Search *search, const QfsTrashRow *entry) {
  for (guint i = 0; i < search->sidecar->losses->len; i++) {
    const QfsTrashRow *loss = search->sidecar->losses->pdata[i];
    const gboolean is_last = entry == NULL || qfs_trash_row_is_later(loss, entry);
    if (is_last && has_met_database(search, loss->directory, loss->born_ns) &&
        belongs_to_database(search, loss))
      return TRUE;
  }
  return FALSE;
}

static Choice choose_sidecar(const Search *search) {
  const QfsTrashRow *entry = last_candidate(search);
  if (entry != NULL && qfs_trash_row_is_later(entry, search->database))
    return (Choice){.entry = entry};
  const QfsRecord *live = search->sidecar->live;
  if (live != NULL &&
      has_met_database(search, qfs_directory_of_key(live->key), live->attr.btime_ns)) {
    if (live->attr.ctime_ns <= search->database->time_ns)
      return (Choice){.takes_live = TRUE};
    /* The database's own program may have gone on writing to it. A copy puts no original at risk. */
    return (Choice){.takes_live = !search->selection->in_place, .is_uncertain = TRUE};
  }
  if (needs_lost_version(search, entry) || (entry != NULL && may_be_hot_journal(search, entry)))
    return (Choice){.is_uncertain = TRUE};
  if (entry != NULL && belongs_to_database(search, entry))
    return (Choice){.entry = entry};
  return (Choice){0};
}

GPtrArray *qfs_sidecars_select(Selection *selection, const QfsDeleted *node,
                               const QfsTrashRow *entry) {
  g_assert(!entry->is_directory);
  /* The named database gets its sidecars even if it exists, because `restore` replaces it. */
  const gboolean stays_in_trash = node->live != NULL || entry->has_deadline;
  if (selection->in_place && stays_in_trash && !node->is_database)
    return NULL;
  g_autoptr(GPtrArray) nodes = qfs_restore_nodes_new();
  for (QfsSidecar kind = 0; kind < QFS_SIDECARS; kind++) {
    QfsDeleted *sidecar = node->sidecars[kind];
    if (sidecar == NULL)
      continue;
    const Choice choice = choose_sidecar(&(Search){selection, kind, sidecar, entry});
    if (choice.is_uncertain && kind != QFS_SIDECAR_SHM) /* SQLite rebuilds the index. */
      g_ptr_array_add(selection->result.uncertain, sidecar);
    if (choice.entry == NULL && !choice.takes_live)
      continue;
    g_hash_table_add(selection->result.sidecars, sidecar);
    if (choice.entry != NULL && qfs_exposure_threatens(selection, sidecar, choice.entry))
      g_ptr_array_add(selection->result.exposed, sidecar);
    else
      qfs_restore_nodes_add(nodes, sidecar, choice.entry);
  }
  return nodes->len > 0 ? g_steal_pointer(&nodes) : NULL;
}

void qfs_sidecars_withhold(Selection *selection, const QfsDeleted *sidecar) {
  g_assert(sidecar->is_sidecar);
  if (sidecar->live == NULL && qfs_deleted_lost(sidecar) == NULL &&
      !g_hash_table_contains(selection->result.sidecars, sidecar))
    qfs_restore_nodes_add(selection->result.withheld, sidecar, qfs_deleted_entry(sidecar, 1));
}
