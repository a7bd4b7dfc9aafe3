/* tombstones.c - scans the tombstones in etcd and deletes the expired ones in batches. */
#include "cluster/etcd/gc/tombstones.h"
#include "cluster/etcd/protocol/codec.h"

#include <string.h>

/* What etcd stores for a key besides its name and value, including a typical prefix. */
#define ROW_OVERHEAD_BYTES 80
/* Maximum number of tombstones in one commit. Each takes one condition and one operation. The three
 * spare places are for the condition on ETCD_CLOCK_FLOOR and the two conditions of the guard, and
 * for the writes that send_purge adds. */
#define BATCH_MAX (ETCD_COMMIT_OPS_MAX - 3)
/* A deletion gets its ctime when it is requested, and its timestamp when it is decided. The
 * timestamp can therefore be later than the ctime, by at most about this much. */
#define DECISION_DELAY_MS 60000

void etcd_tombstones_begin(EtcdTombstones *tombstones, EtcdGuard guard, gint64 before_ns,
                           gint64 revision_max) {
  tombstones->guard = guard;
  tombstones->before_ns = before_ns;
  tombstones->revision_max = revision_max;
  tombstones->kept = (EtcdKeptTombstones){0};
  tombstones->has_removed = tombstones->has_failed = FALSE;
  etcd_txn_free(tombstones->batch.txn);
  tombstones->batch = (EtcdPurge){0};
  etcd_scan_begin(&tombstones->scan, ETCD_TOMBSTONES, FALSE);
}

void etcd_tombstones_clear(EtcdTombstones *tombstones) {
  etcd_scan_end(&tombstones->scan);
  etcd_txn_free(tombstones->batch.txn);
  etcd_drop(&tombstones->future);
}

/* Returns TRUE if the tombstone's timestamp may have come from a clock, and FALSE if it must be an
 * explicit timestamp in the future. The clocks to compare with are this host's and, through the
 * ctime, the wall clock of the host that deleted the key. */
static gboolean may_be_automatic(const QfsRecord *tombstone, const QfsHybridClock *clock) {
  const gint64 timestamp_ms = (gint64)(tombstone->timestamp >> QFS_CLOCK_MS_SHIFT);
  return tombstone->timestamp < ETCD_CLOCK_FOLLOWED_MAX &&
         (tombstone->timestamp <= clock->last ||
          timestamp_ms <= tombstone->attr.ctime_ns / 1000000 + DECISION_DELAY_MS);
}

static void add_removal(EtcdPurge *purge, const EtcdRow *row, const QfsRecord *tombstone,
                        const QfsHybridClock *clock) {
  if (purge->txn == NULL)
    purge->txn = etcd_txn_new();
  etcd_if_revision(purge->txn, ETCD_REVISION_IS, row->key, NULL, row->revision);
  etcd_delete(purge->txn->then, row->key, NULL);
  if (may_be_automatic(tombstone, clock))
    purge->timestamp = MAX(purge->timestamp, tombstone->timestamp);
  if (tombstone->number != 0) {
    g_autofree char *dir = qfs_dir_text(tombstone->number);
    const EtcdKey table = etcd_directory_table(ETCD_TOMBSTONES, dir);
    etcd_if_revision(purge->txn, ETCD_REVISION_IS, table.text, etcd_end_of(table.text).text, 0);
  }
}

static void count_kept(EtcdKeptTombstones *kept, const EtcdRow *row) {
  kept->count++;
  kept->bytes += ROW_OVERHEAD_BYTES + strlen(row->key) + g_bytes_get_size(row->value);
  kept->mean_revision += ((double)row->revision - kept->mean_revision) / (double)kept->count;
}

/* Returns the next transaction that deletes tombstones. Its `txn` is NULL if none is ready. */
static EtcdPurge next_purge(EtcdTombstones *tombstones, const EtcdSession *session) {
  for (const EtcdRow *row;
       (row = etcd_scan_next(&tombstones->scan, session->mirror->io)) != NULL;) {
    g_autoptr(QfsRecord) tombstone = etcd_record_decode("", row->value, NULL, 0, NULL);
    if (tombstone == NULL)
      continue;
    const gboolean is_early = tombstone->attr.ctime_ns >= tombstones->before_ns;
    if (is_early && row->revision > tombstones->revision_max) {
      count_kept(&tombstones->kept, row);
      continue;
    }
    /* A directory's tombstone is deleted only if no tombstones are left inside the directory. That
     * condition often fails and would fail a whole batch, so it gets a transaction of its own. */
    EtcdPurge alone = {0}, *purge = tombstone->number != 0 ? &alone : &tombstones->batch;
    add_removal(purge, row, tombstone, &session->clock);
    if (is_early && tombstones->before_ns != 0)
      purge->early_ns = MAX(purge->early_ns, tombstone->attr.ctime_ns);
    if (purge == &alone)
      return alone;
    if (purge->txn->then->len == BATCH_MAX)
      break;
  }
  const EtcdPurge batch = tombstones->batch;
  tombstones->batch = (EtcdPurge){0};
  return batch;
}

static EtcdFuture *send_purge(EtcdCommits *commits, EtcdPurge purge) {
  const EtcdMirror *mirror = commits->session->mirror;
  if (purge.timestamp > etcd_mirror_counter(mirror, ETCD_CLOCK_FLOOR)) {
    /* Each change of ETCD_CLOCK_FLOOR makes all writes in flight start again. Raise the floor as
     * far as this host's latest timestamp, so that the rest of the pass rarely has to change it
     * again. */
    const guint64 last = commits->session->clock.last;
    const guint64 floor = MAX(purge.timestamp, last < ETCD_CLOCK_FOLLOWED_MAX ? last : 0);
    etcd_if_revision(purge.txn, ETCD_REVISION_BELOW, ETCD_CLOCK_FLOOR, NULL, mirror->applied + 1);
    etcd_put(purge.txn->then, ETCD_CLOCK_FLOOR, etcd_counter_new(floor));
  }
  if ((guint64)purge.early_ns > etcd_mirror_counter(mirror, ETCD_PURGED_EARLY))
    etcd_put(purge.txn->then, ETCD_PURGED_EARLY, etcd_counter_new((guint64)purge.early_ns));
  return etcd_commit_detach(etcd_commit_send(commits, purge.txn, NULL));
}

/* Returns TRUE once a commit has failed, or the mirror shows the floor that it has written. */
static gboolean has_settled(const EtcdFuture *commit, EtcdMirror *mirror) {
  return commit->is_done &&
         (!commit->reply.succeeded || etcd_mirror_reach(mirror, commit->reply.revision));
}

static void count_outcome(EtcdTombstones *tombstones) {
  const gboolean succeeded = tombstones->future->reply.succeeded;
  tombstones->removed += succeeded ? tombstones->in_future : 0;
  tombstones->has_removed |= succeeded;
  tombstones->has_failed |= !succeeded;
  etcd_drop(&tombstones->future);
}

gboolean etcd_tombstones_step(EtcdTombstones *tombstones, EtcdCommits *commits) {
  if (tombstones->future != NULL && !has_settled(tombstones->future, commits->session->mirror))
    return FALSE;
  if (tombstones->future != NULL)
    count_outcome(tombstones);
  if (!etcd_session_may_write(commits->session))
    return commits->session->full_us != 0;
  const EtcdPurge purge = next_purge(tombstones, commits->session);
  if (purge.txn != NULL) {
    tombstones->in_future = purge.txn->then->len;
    etcd_guard_add(tombstones->guard, purge.txn);
    tombstones->future = send_purge(commits, purge);
  } else if (tombstones->scan.table == NULL && tombstones->has_removed && tombstones->has_failed) {
    /* Scan again. A directory's tombstone cannot be deleted while there are tombstones inside
     * the directory, and this scan may have removed those. */
    etcd_tombstones_begin(tombstones, tombstones->guard, tombstones->before_ns,
                          tombstones->revision_max);
  }
  return tombstones->scan.table == NULL && tombstones->future == NULL;
}
