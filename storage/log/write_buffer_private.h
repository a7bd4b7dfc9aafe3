/* write_buffer_private.h - what write_buffer.c and write_buffer_read.c share; see
 * write_buffer.h. */
#pragma once

#include "storage/log/memtable.h"
#include "storage/log/redo.h"
#include "storage/log/write_buffer.h"
#include "storage/sqlite/connection.h"

G_BEGIN_DECLS

/* By how much the counts change when something goes into the tables. */
typedef struct {
  gint64 records, tombstones, chunks, value_bytes;
} QfsBufferChange;

typedef struct {
  QfsReplica base; /* first */
  QfsReplica *tables;
  QfsMemtable *buffer; /* shared; what a writer put in the write buffer */
  char *dir;

  /* writer */
  QfsRedo *redo;              /* NULL: a reader */
  guint64 salt;               /* in the tables; 0: none yet */
  gsize due;                  /* bytes */
  gsize data_due, data_bytes; /* of chunks in the write buffer */
  gboolean is_spacious;       /* the disk was, at the latest look */
  gboolean is_tight;          /* ... and was this */
  gboolean is_plenty;
  gint64 looked_ms;   /* when that was */
  gboolean has_pages; /* not is_spacious: the tables had PAGES_USED */
  gboolean sync_always;
  gboolean in_transaction;
  gboolean is_settled; /* SQLite's transaction is open, too */
  gboolean is_broken;  /* a call failed: only rollback may follow */
  guint64 next_salt;   /* is_settled: in the tables from the commit on */
  /* SQLite's latest commit failed: at the next opening it may have happened, with another salt */
  gboolean in_doubt;
  /* all that SQLite committed is on stable storage, the salt too (F3) */
  gboolean are_tables_synced;
  gboolean is_promised; /* some of the redo log was committed as durable: it moves durably (F3) */
  QfsChanges *staged;   /* of the transaction */
  /* QfsPlaced: entries of the redo log have them, or a commit that failed, and nobody else */
  GArray *replaced;
  QfsBufferChange buffer_change, staged_change;

  /* reader, while there is no writer: what the redo log has */
  QfsMemtable *left;
} QfsWriteBuffer;

static inline QfsWriteBuffer *qfs_buffer_of(QfsReplica *replica) {
  return (QfsWriteBuffer *)replica;
}
static inline const QfsReplicaOps *qfs_buffer_ops(const QfsWriteBuffer *self) {
  return self->tables->ops;
}
static inline gboolean qfs_buffer_is_writer(const QfsWriteBuffer *self) {
  return self->redo != NULL;
}
static inline QfsBlocks *qfs_buffer_blocks(const QfsWriteBuffer *self) {
  return qfs_connection(self->tables)->blocks;
}

/* write_buffer.c. Before the tables are read beyond one record: a writer moves there what is in the
 * write buffer. */
gboolean qfs_buffer_look(QfsWriteBuffer *self, GError **error);

/* write_buffer_read.c. What is in the write buffer; while nobody writes, what the last writer left
 * in the log when it died. */
QfsMemtable *qfs_buffer_memtable(QfsWriteBuffer *self);
/* The record of this transaction, or in the write buffer; NULL: neither. */
QfsRecord *qfs_buffer_find(QfsWriteBuffer *self, const char *key);
/* As in QfsReplicaOps. */
gboolean qfs_buffer_record_get(QfsReplica *replica, const char *key, QfsRecord **out_record,
                               GError **error);
gboolean qfs_buffer_record_list(QfsReplica *replica, const char *dir, const char *after,
                                guint limit, gboolean whole, GPtrArray *out, gboolean *out_more,
                                GError **error);
gboolean qfs_buffer_numbered(QfsReplica *replica, guint64 number, GPtrArray *out, GError **error);
gboolean qfs_buffer_chunk_get(QfsReplica *replica, QfsObjectId object, guint64 index,
                              guint64 max_version, QfsChunk **out_chunk, gboolean *out_newer,
                              GError **error);
gboolean qfs_buffer_chunk_list(QfsReplica *replica, const QfsChunk *after, guint limit,
                               GPtrArray *out, gboolean *out_more, GError **error);
gboolean qfs_buffer_intent_get(QfsReplica *replica, guint64 id, GPtrArray **out_records,
                               GError **error);
gboolean qfs_buffer_intent_list(QfsReplica *replica, GArray *out_ids, GError **error);

G_END_DECLS
