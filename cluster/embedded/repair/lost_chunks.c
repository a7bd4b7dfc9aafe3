/* lost_chunks.c - checks that each chunk of a file has a row on some replica.
 *
 * A comparison of the replicas cannot notice a row that all of them lack. The record of a value
 * without holes implies that every chunk has a row, so the scrub queues this check for each such
 * file. The check changes nothing. If it fails, it stays among the lost repairs and is repeated
 * until the file is deleted or rewritten, or the rows return.
 *
 * One replica at a time lists its rows, up to the first chunk that it lacks. The next replica
 * continues from there. A chunk is lost if all replicas stop at it and the file still needs it.
 */
#include "cluster/embedded/membership/liveness.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/reads/hedged_reads.h"
#include "cluster/embedded/reads/read_record.h"
#include "cluster/embedded/repair/repair_private.h"
#include "cluster/embedded/replication/object.h"

typedef struct {
  QfsRepair *repair;
  QfsRecord *record;  /* The version that is being checked. */
  guint64 index;      /* Every chunk before this one has been found on some replica. */
  QfsNodeSet lacking; /* The nodes that lack the chunk at `index`. */
} Check;

static void end_check(QfsCoordinator *c, Check *check, QfsStatus status) {
  QfsRepair *repair = check->repair;
  qfs_record_unref(check->record);
  g_free(check);
  qfs_repair_end_attempt(c, repair, status);
}

/* Returns TRUE if the fetched record of the file still needs the chunk at check->index. Otherwise,
 * or if the fetch has failed, ends the check. A corrupt record has a repair of its own. */
static gboolean is_needed(QfsCoordinator *c, Check *check, QfsStatus status,
                          const QfsRecord *record) {
  if (status == QFS_OK && qfs_record_needs_all_chunks(record) &&
      qfs_object_equal(record->object, check->repair->row.chunk.object) &&
      check->index * QFS_CHUNK_SIZE < record->tail_offset)
    return TRUE;
  end_check(c, check, status == QFS_IO ? QFS_OK : status);
  return FALSE;
}

static void loss_confirmed(QfsCoordinator *c, QfsStatus status, QfsRecord *newest, gpointer data) {
  Check *check = data;
  if (is_needed(c, check, status, newest))
    end_check(c, check,
              qfs_repair_source_availability(c, check->repair->row.hash) == QFS_SOURCE_RECOVERING
                  ? QFS_NO_QUORUM
                  : QFS_IO);
}

static void search(QfsCoordinator *c, Check *check);

static void searched(QfsCoordinator *c, QfsRead *read, gpointer data) {
  Check *check = data;
  if (read->status != QFS_OK) {
    qfs_read_failed(c, check->repair->row.hash, read);
    /* A corrupt row has a repair of its own, which reports the file if the row is lost. */
    end_check(c, check, read->status == QFS_IO ? QFS_OK : QFS_NO_QUORUM);
    return;
  }
  if (read->index > check->index)
    check->lacking = 0;
  check->index = read->index;
  if (read->found)
    check->lacking |= qfs_read_bit(read);
  search(c, check);
}

static void search(QfsCoordinator *c, Check *check) {
  const QfsRecord *record = check->record;
  const guint64 end = (record->tail_offset + QFS_CHUNK_SIZE - 1) / QFS_CHUNK_SIZE;
  const QfsNodeSet replicas = qfs_readable_nodes(c, check->repair->row.hash);
  const QfsNodeSet nodes = qfs_object_readable(c, record->object, qfs_record_newest_write(record)) &
                           ~qfs_peers_silent_for_reads(c);
  if (check->index == end) {
    end_check(c, check, QFS_OK);
  } else if ((nodes & ~check->lacking) != 0) {
    const QfsRead what = {.kind = QFS_READ_GAP,
                          .object = record->object,
                          .index = check->index,
                          .end = end,
                          .spans = g_bytes_ref(record->spans)};
    qfs_hedged_reads_ask(c, &what,
                         &(QfsAskArgs){.hash = check->repair->row.hash,
                                       .nodes = nodes,
                                       .except = check->lacking,
                                       .need = 1,
                                       .done = searched,
                                       .data = check});
  } else if (replicas != 0 && (replicas & ~check->lacking) == 0) {
    qfs_fetch_confirmed(c, check->repair->row.file, loss_confirmed, check);
  } else {
    end_check(c, check, QFS_NO_QUORUM);
  }
}

static void fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  Check *check = data;
  if (!is_needed(c, check, status, record))
    return;
  check->record = qfs_record_ref(record);
  search(c, check);
}

void qfs_lost_chunks_start(QfsCoordinator *c, QfsRepair *repair) {
  Check *check = g_new0(Check, 1);
  check->repair = repair;
  /* Unlike an ordinary fetch, this one does not add the record to the cache, which a scrub would
   * otherwise flood. */
  qfs_fetch_any(c, repair->row.file, fetched, check);
}
