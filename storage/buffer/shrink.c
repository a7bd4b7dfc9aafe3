/* shrink.c - returns the unused space in a replica's files to the file system.
 *
 * A replica has three kinds of spare space:
 *
 *   free blocks of the chunk file   are returned by punching holes.
 *   free pages of the database      are moved to its end and cut off (SQLite's incremental vacuum).
 *   the WAL and the redo log        are emptied by a full checkpoint, which also truncates the
 *                                   database file after a vacuum.
 *
 * Returning space and allocating it again costs more than reusing it. One rule therefore decides
 * for each kind. Its spare space is kept if it is below a fixed allowance, or for as long as writes
 * consume it fast enough to use it up within REUSE_US, provided that the disk has plenty of other
 * space. A workload that keeps overwriting or replacing files thus leaves the files at their size,
 * whereas space comes back within DELAY_US_MAX after the writes have stopped or slowed down.
 *
 * No step changes the content of the replica, and each is either a SQLite transaction or affects
 * only space that nothing on stable storage refers to. A crash can therefore happen at any time.
 *
 * Threading: only the writer's thread calls this code.
 */
#include "storage/buffer/write_buffer_private.h"

/* This covers the longest pause between two sweeps of the history, which free space in bursts. */
#define REUSE_US (60 * G_USEC_PER_SEC)
/* Longest pause in the writes during which spare space is kept, and the delay before a step that
 * could not be done is tried again. */
#define DELAY_US_MAX (3 * G_USEC_PER_SEC)
/* Spare space is kept for reuse only while the disk has this many times as much free. */
#define DISK_FREE_FACTOR 16
/* Maximum number of blocks (64 MiB) that one step returns. */
#define STEP_BLOCKS 1024

static QfsSpace measure_blocks(QfsWriteBuffer *self) {
  return qfs_chunk_file_space(qfs_buffer_blocks(self));
}

static gboolean release_blocks(QfsWriteBuffer *self, GError **error) {
  if (qfs_chunk_file_pending_free(qfs_buffer_blocks(self)) > 0 &&
      !qfs_connection_sync_log(qfs_connection(self->tables), error))
    return FALSE;
  qfs_chunk_file_release_space(qfs_buffer_blocks(self), STEP_BLOCKS);
  return TRUE;
}

static QfsSpace measure_pages(QfsWriteBuffer *self) {
  return qfs_connection_page_space(qfs_connection(self->tables));
}

/* The redo log stays valid across this transaction, because no row changes. */
static gboolean release_pages(QfsWriteBuffer *self, GError **error) {
  return qfs_connection_vacuum(qfs_connection(self->tables), self->disk_free, error);
}

static QfsSpace measure_logs(QfsWriteBuffer *self) {
  QfsSpace space = qfs_connection_log_space(qfs_connection(self->tables));
  space.spare += qfs_redo_file_size(self->redo);
  return space;
}

static gboolean release_logs(QfsWriteBuffer *self, GError **error) {
  if (!self->base.ops->checkpoint(&self->base, TRUE, error))
    return FALSE;
  qfs_redo_restart(self->redo, self->salt); /* The checkpoint has emptied the write buffer. */
  qfs_redo_delete(self->redo);
  qfs_connection_hold_space(qfs_connection(self->tables));
  return TRUE;
}

/* The allowances must add up to well below the 16 MiB that fs/doc/reference.md promises. The one
 * for the logs is above the size that they reach between two ordinary checkpoints. */
static const struct {
  guint64 allowance;
  QfsSpace (*measure)(QfsWriteBuffer *self);
  gboolean (*release)(QfsWriteBuffer *self, GError **error);
} kinds[] = {
    {4u << 20, measure_blocks, release_blocks},
    {2u << 20, measure_pages, release_pages},
    {6u << 20, measure_logs, release_logs},
};
G_STATIC_ASSERT(G_N_ELEMENTS(kinds) == QFS_SPARE_KINDS);

/* Extends the time for which the spare space is kept. Consuming a fraction of that space earns the
 * same fraction of REUSE_US. The earned time counts from up to a second ago, so that a trickle of
 * writes cannot postpone every step in turn. */
static void note_demand(QfsDemand *demand, QfsSpace space, guint64 allowance, gint64 now_us) {
  const double fraction =
      (double)(space.consumed - demand->consumed) / (double)MAX(space.spare, allowance);
  const gint64 earned_us = (gint64)(MIN(fraction, 1.0) * REUSE_US);
  demand->consumed = space.consumed;
  const gint64 from_us = MAX(demand->until_us, now_us - G_USEC_PER_SEC);
  demand->until_us = MIN(from_us + earned_us, now_us + DELAY_US_MAX);
}

gboolean qfs_buffer_shrink(QfsReplica *replica, gint64 *out_wait_us, GError **error) {
  QfsWriteBuffer *self = qfs_buffer_of(replica);
  g_assert(qfs_buffer_is_writer(self) && !self->in_transaction);
  const gint64 now_us = g_get_monotonic_time();
  /* Each checkpoint continues the search for unreferenced blocks, which may find spare space. */
  gint64 wait_us = qfs_chunk_file_is_searching(qfs_buffer_blocks(self)) ? 0 : QFS_WAIT_FOREVER;

  for (guint i = 0; i < QFS_SPARE_KINDS; i++) {
    QfsDemand *demand = &self->demand[i];
    const QfsSpace space = kinds[i].measure(self);
    note_demand(demand, space, kinds[i].allowance, now_us);
    if (space.spare <= kinds[i].allowance)
      continue;
    const gboolean may_keep = space.spare <= self->disk_free / DISK_FREE_FACTOR;
    const gint64 due_us = MAX(may_keep ? demand->until_us : 0, demand->retry_us);
    if (due_us > now_us) {
      wait_us = MIN(wait_us, due_us - now_us);
      continue;
    }
    g_autoptr(GError) local = NULL;
    if (!kinds[i].release(self, &local) &&
        !g_error_matches(local, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE)) {
      g_propagate_error(error, g_steal_pointer(&local));
      return FALSE;
    }
    /* A full disk or a long read transaction can prevent progress. */
    if (kinds[i].measure(self).spare >= space.spare)
      demand->retry_us = now_us + DELAY_US_MAX;
    wait_us = 0;
  }
  *out_wait_us = wait_us;
  return TRUE;
}
