/* removal_times.c - see removal_times.h. */
#include "cluster/embedded/requests/removal_times.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/replication/disk_space.h"
#include "cluster/embedded/requests/directories.h"
#include "cluster/embedded/requests/requests.h"
#include "cluster/file_time.h"
#include "cluster/rules/files.h"

#define NS_PER_MS 1000000
/* An update is given up if the directory has changed or moved under it this many times. */
#define CONFLICTS_MAX 4

/* The newest removal in a directory. */
typedef struct {
  guint64 dir;
  guint64 seq; /* The write that first stored the tombstone. */
  gint64 time_ns;
  guint n_conflicts;
} Removal;

struct QfsRemovalTimes {
  GHashTable *removals; /* Maps the number of a directory to its Removal. */
  gboolean has_recovered;
  guint n_storing;
};

void qfs_removal_times_init(QfsCoordinator *c) {
  c->removal_times = g_new0(struct QfsRemovalTimes, 1);
  c->removal_times->removals = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, g_free);
}

void qfs_removal_times_clear(QfsCoordinator *c) {
  g_hash_table_unref(c->removal_times->removals);
}

static gboolean is_from_earlier_mount(const QfsCoordinator *c, guint64 seq) {
  return QFS_SEQ_EPOCH(seq) < c->view_state->first_epoch;
}

static void note_removal(QfsCoordinator *c, const char *key, guint64 seq, gint64 time_ns) {
  const Removal removal = {.dir = qfs_key_dir(key), .seq = seq, .time_ns = time_ns};
  Removal *known = g_hash_table_lookup(c->removal_times->removals, &removal.dir);
  if (known != NULL) {
    known->seq = MAX(known->seq, seq);
    known->time_ns = MAX(known->time_ns, time_ns);
  } else if (removal.dir != 0) {
    known = g_memdup2(&removal, sizeof removal);
    g_hash_table_insert(c->removal_times->removals, &known->dir, known);
  }
}

void qfs_removal_times_amend(QfsQuorumTxn *t) {
  const QfsRequest *request = t->txn.request;
  const gboolean keeps_mtime = request->type == QFS_REQUEST_SETATTR && !t->is_atime_update &&
                               !(request->setattr.mask & QFS_ATTR_MTIME);
  if (!keeps_mtime && request->type != QFS_REQUEST_RENAME)
    return;
  for (guint i = 0; i < t->txn.n_writes; i++) {
    QfsRecord *record = t->txn.writes[i].record;
    const Removal *removal =
        qfs_is_directory(record)
            ? g_hash_table_lookup(t->c->removal_times->removals, &record->number)
            : NULL;
    if (removal != NULL)
      record->attr.mtime_ns = removal->time_ns;
  }
}

void qfs_removal_times_note_commit(const QfsQuorumTxn *t, guint64 seq) {
  GHashTable *removals = t->c->removal_times->removals;
  const QfsRequest *request = t->op->request;
  const gboolean is_removal =
      request != NULL && (request->type == QFS_REQUEST_REMOVE || t->txn.batch != NULL) &&
      (request->dates_directories || (request->flags.remove & QFS_REMOVE_EXPIRED));
  for (guint i = 0; i < t->txn.n_writes; i++) {
    const QfsRecord *base = t->txn.writes[i].base, *record = t->txn.writes[i].record;
    if (is_removal && qfs_record_exists(base) && !qfs_record_exists(record)) {
      note_removal(t->c, record->key, seq,
                   request->now_ns != 0 ? request->now_ns : record->attr.ctime_ns);
      if (qfs_is_directory(base))
        g_hash_table_remove(removals, &base->number);
    } else if (qfs_is_directory(record)) {
      const Removal *removal = g_hash_table_lookup(removals, &record->number);
      const gboolean is_explicit = request != NULL && request->type == QFS_REQUEST_SETATTR &&
                                   (request->setattr.mask & QFS_ATTR_MTIME) &&
                                   !(request->flags.setattr & QFS_SETATTR_IMPLIED);
      if (removal != NULL && (is_explicit || record->attr.ctime_ns >= removal->time_ns))
        g_hash_table_remove(removals, &record->number);
    }
  }
}

void qfs_removal_times_note_recovered(QfsCoordinator *c, const GPtrArray *records) {
  for (guint i = 0; i < records->len && !c->config.is_read_only; i++) {
    const QfsRecord *record = records->pdata[i];
    if (qfs_record_exists(record) || !is_from_earlier_mount(c, record->birth))
      continue;
    note_removal(c, record->key, record->birth, record->attr.ctime_ns);
    c->removal_times->has_recovered = TRUE;
  }
}

/* ---- Storing the times ---- */

static void directory_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *dir, gpointer data);

static void end_update(QfsCoordinator *c, Removal *removal) {
  c->removal_times->n_storing--;
  g_free(removal);
}

static void times_stored(QfsCoordinator *c, const QfsRequest *request, gpointer data) {
  Removal *removal = data;
  if (request->status == QFS_STALE && ++removal->n_conflicts < CONFLICTS_MAX)
    qfs_directory_fetch(c, removal->dir, directory_fetched, removal);
  else
    end_update(c, removal);
}

static void directory_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *dir, gpointer data) {
  Removal *removal = data;
  if (status != QFS_OK || dir == NULL || c->closing ||
      (dir->birth > removal->seq && dir->attr.ctime_ns >= removal->time_ns) ||
      qfs_disk_space_short_nodes(c, QFS_PAGES_FEW) != 0) {
    end_update(c, removal);
    return;
  }
  /* A tombstone's time is rounded down to a millisecond, so it can precede the ctime of a directory
   * that was written just before it. */
  gint64 time_ns = qfs_file_time_advance(dir->attr.ctime_ns, removal->time_ns,
                                         c->env->wall_ms(c->env) * NS_PER_MS);
  if (time_ns == dir->attr.ctime_ns)
    time_ns += NS_PER_MS - time_ns % NS_PER_MS;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SETATTR, dir->key, NULL, NULL);
  request->flags.setattr = QFS_SETATTR_IMPLIED;
  request->setattr.expected_number = dir->number;
  request->setattr.if_timestamp = dir->timestamp;
  request->setattr.mask = QFS_ATTR_MTIME | QFS_ATTR_CTIME;
  request->setattr.attr.mtime_ns = request->setattr.attr.ctime_ns = time_ns;
  qfs_op_change(c, request, times_stored, removal);
}

void qfs_removal_times_store(QfsCoordinator *c) {
  struct QfsRemovalTimes *state = c->removal_times;
  if (g_hash_table_size(state->removals) == 0 || c->closing || !qfs_accepts_writes(c))
    return;
  state->has_recovered = FALSE;
  g_autoptr(GPtrArray) due = g_ptr_array_new();
  GHashTableIter iter;
  gpointer value;
  for (g_hash_table_iter_init(&iter, state->removals);
       g_hash_table_iter_next(&iter, NULL, &value);) {
    const Removal *removal = value;
    if (removal->seq <= c->durable_mark || is_from_earlier_mount(c, removal->seq)) {
      g_ptr_array_add(due, value);
      g_hash_table_iter_steal(&iter);
    }
  }
  state->n_storing += due->len;
  for (guint i = 0; i < due->len; i++) {
    Removal *removal = due->pdata[i];
    qfs_directory_fetch(c, removal->dir, directory_fetched, removal);
  }
}

void qfs_removal_times_consider(QfsCoordinator *c) {
  if (c->removal_times->has_recovered)
    qfs_removal_times_store(c);
}

gboolean qfs_removal_times_are_storing(const QfsCoordinator *c) {
  return c->removal_times->n_storing > 0;
}
