/* message.c - allocates, copies and frees the messages between the coordinator and its nodes. */
#include "cluster/embedded/protocol/message.h"
#include "cluster/engine_status.h"

/* The size that is assumed for a message without rows. It is a constant instead of a sizeof,
 * because estimates of disk space use it too, and must not depend on the layout of the struct. */
#define OVERHEAD_BYTES 480

const char *const qfs_message_type_names[QFS_MESSAGE_TYPES + 1] = {
    "hello",       "promise",        "view",   "apply",   "chunks",          "intent",
    "commit",      "discard",        "sync",   "read",    "chunk-get",       "scan-records",
    "scan-chunks", "intents",        "remove", "wipe",    "scan-tombstones", "purge",
    "list-chunks", "object-records", "ping",   "inspect", "repair",          "verify",
    "digest",      "digest-chunks",  "wake",   "walk",    "verify-pages",    "heartbeat",
};

G_STATIC_ASSERT(QFS_MESSAGE_TYPES <= QFS_MESSAGE_TYPES_MAX);

QfsMessage *qfs_message_new(QfsMessageType type, guint node) {
  QfsMessage *message = g_slice_new0(QfsMessage);
  message->type = type;
  message->node = node;
  return message;
}

QfsMessage *qfs_message_new_reply(const QfsMessage *request) {
  QfsMessage *reply = qfs_message_new(request->type, request->node);
  reply->is_reply = TRUE;
  reply->incarnation = request->incarnation;
  reply->epoch = request->epoch;
  reply->cookie = request->cookie;
  return reply;
}

static GPtrArray *array_ref(GPtrArray *array) {
  return array ? g_ptr_array_ref(array) : NULL;
}

QfsMessage *qfs_message_copy(const QfsMessage *message, guint node) {
  QfsMessage *copy = g_slice_dup(QfsMessage, message);
  copy->node = node;
  copy->reason = g_strdup(message->reason);
  copy->bad_rows = array_ref(message->bad_rows);
  copy->key = g_strdup(message->key);
  copy->bad = qfs_bad_row_copy(message->bad);
  copy->records = array_ref(message->records);
  copy->chunks = array_ref(message->chunks);
  switch (message->type) {
  case QFS_MESSAGE_HELLO:
    copy->hello.meta = g_memdup2(message->hello.meta, sizeof *message->hello.meta);
    copy->hello.quarantine.reason = g_strdup(message->hello.quarantine.reason);
    break;
  case QFS_MESSAGE_VIEW:
    copy->sync.view = g_memdup2(message->sync.view, sizeof *message->sync.view);
    break;
  case QFS_MESSAGE_WIPE:
    copy->wipe.quarantine_for = g_strdup(message->wipe.quarantine_for);
    copy->wipe.quarantine.reason = g_strdup(message->wipe.quarantine.reason);
    break;
  case QFS_MESSAGE_INTENTS:
    copy->intents.stored = array_ref(message->intents.stored);
    break;
  case QFS_MESSAGE_WALK:
    copy->walk.until = g_strdup(message->walk.until);
    break;
  case QFS_MESSAGE_DIGEST:
  case QFS_MESSAGE_DIGEST_CHUNKS:
    copy->digest.until = g_strdup(message->digest.until);
    copy->digest.digests = array_ref(message->digest.digests);
    break;
  default:
    break;
  }
  return copy;
}

void qfs_message_free(QfsMessage *message) {
  if (message == NULL)
    return;
  g_free(message->reason);
  g_clear_pointer(&message->bad_rows, g_ptr_array_unref);
  g_free(message->key);
  g_clear_pointer(&message->records, g_ptr_array_unref);
  g_clear_pointer(&message->chunks, g_ptr_array_unref);
  qfs_bad_row_free(message->bad);
  switch (message->type) {
  case QFS_MESSAGE_HELLO:
    g_free(message->hello.meta);
    g_free(message->hello.quarantine.reason);
    break;
  case QFS_MESSAGE_VIEW:
    g_free(message->sync.view);
    break;
  case QFS_MESSAGE_WIPE:
    g_free(message->wipe.quarantine_for);
    g_free(message->wipe.quarantine.reason);
    break;
  case QFS_MESSAGE_INTENTS:
    g_clear_pointer(&message->intents.stored, g_ptr_array_unref);
    break;
  case QFS_MESSAGE_WALK:
    g_free(message->walk.until);
    break;
  case QFS_MESSAGE_DIGEST:
  case QFS_MESSAGE_DIGEST_CHUNKS:
    g_free(message->digest.until);
    g_clear_pointer(&message->digest.digests, g_ptr_array_unref);
    break;
  default:
    break;
  }
  g_slice_free(QfsMessage, message);
}

gsize qfs_message_size(const QfsMessage *message) {
  gsize size = OVERHEAD_BYTES;
  for (guint i = 0; message->records != NULL && i < message->records->len; i++) {
    const QfsRecord *record = g_ptr_array_index(message->records, i);
    size += sizeof *record + g_bytes_get_size(record->tail) + g_bytes_get_size(record->xattrs) +
            g_bytes_get_size(record->spans);
  }
  for (guint i = 0; message->chunks != NULL && i < message->chunks->len; i++) {
    const QfsChunk *chunk = g_ptr_array_index(message->chunks, i);
    size += sizeof *chunk + (chunk->data ? g_bytes_get_size(chunk->data) : 0);
  }
  return size;
}

GPtrArray *qfs_records_new(void) {
  return g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
}

GPtrArray *qfs_bad_rows_new(void) {
  return g_ptr_array_new_with_free_func((GDestroyNotify)qfs_bad_row_free);
}

GPtrArray *qfs_chunks_new(void) {
  return g_ptr_array_new_with_free_func((GDestroyNotify)qfs_chunk_free);
}

void qfs_scan_cursor_reset(QfsScanCursor *cursor, guint64 seq) {
  g_free(cursor->key);
  qfs_chunk_free(cursor->chunk);
  *cursor = (QfsScanCursor){.seq = seq};
}

void qfs_scan_cursor_pass_record(QfsScanCursor *cursor, const QfsRecord *record) {
  qfs_scan_cursor_reset(cursor, record->seq);
  cursor->key = g_strdup(record->key);
}

void qfs_scan_cursor_pass_chunk(QfsScanCursor *cursor, const QfsChunk *chunk) {
  qfs_scan_cursor_reset(cursor, chunk->seq);
  cursor->chunk = g_memdup2(chunk, sizeof *chunk);
  cursor->chunk->data = NULL;
}

QfsMessage *qfs_message_new_scan(QfsMessageType type, guint node, const QfsScanCursor *cursor,
                                 guint limit) {
  QfsMessage *message = qfs_message_new(type, node);
  message->scan.after_seq = cursor->seq;
  message->scan.limit = limit;
  message->key = g_strdup(cursor->key);
  if (cursor->chunk != NULL) {
    message->chunks = qfs_chunks_new();
    g_ptr_array_add(message->chunks, qfs_chunk_copy(cursor->chunk));
  }
  return message;
}

#define U64 "%" G_GUINT64_FORMAT

/* Two records are shown, because a new version may follow the historical copy of the old one. */
#define DESCRIBED_RECORDS 2

static void describe_rows(GString *text, const QfsMessage *m) {
  const guint n_records = m->records != NULL ? m->records->len : 0;
  for (guint i = 0; i < MIN(n_records, DESCRIBED_RECORDS); i++) {
    const QfsRecord *record = m->records->pdata[i];
    g_string_append_printf(text, ", %s@" U64 ", ", record->key, record->timestamp);
    if (qfs_record_exists(record))
      g_string_append_printf(text, U64 " bytes", record->attr.size);
    else
      g_string_append(text, "tombstone");
    g_string_append_printf(text, ", write " U64, QFS_SEQ_COUNTER(record->seq));
  }
  if (n_records > DESCRIBED_RECORDS)
    g_string_append_printf(text, ", and %u more", n_records - DESCRIBED_RECORDS);
  for (guint i = 0; m->chunks != NULL && i < m->chunks->len; i++) {
    const QfsChunk *chunk = m->chunks->pdata[i];
    if (i == 0 ||
        chunk->object.unique != ((const QfsChunk *)m->chunks->pdata[i - 1])->object.unique)
      g_string_append_printf(text, ", object %08x", (guint)chunk->object.unique);
    g_string_append_printf(text, " " U64 "@" U64, chunk->index, chunk->version);
  }
  if (m->key != NULL)
    g_string_append_printf(text, ", %s", m->key);
}

static void describe_marks(GString *text, guint64 mark, guint64 durable_mark) {
  g_string_append_printf(text, ", mark " U64 ":" U64 ", durable mark " U64 ":" U64,
                         QFS_SEQ_EPOCH(mark), QFS_SEQ_COUNTER(mark), QFS_SEQ_EPOCH(durable_mark),
                         QFS_SEQ_COUNTER(durable_mark));
}

char *qfs_message_describe(const QfsMessage *m) {
  GString *text = g_string_new(NULL);
  g_string_printf(text, "%s #" U64 ", epoch " U64, qfs_message_type_names[m->type], m->cookie,
                  m->epoch);
  if (m->is_reply)
    g_string_append_printf(text, ", %s", qfs_status_name(m->status));
  if (m->durable)
    g_string_append(text, ", durable");
  describe_rows(text, m);
  if (m->type == QFS_MESSAGE_HELLO && m->hello.meta != NULL) {
    describe_marks(text, m->hello.meta->mark, m->hello.meta->durable_mark);
    g_string_append_printf(text, ", generation " U64 ", view " U64, m->hello.meta->generation,
                           m->hello.meta->view.epoch);
  } else if ((m->type == QFS_MESSAGE_SYNC || m->type == QFS_MESSAGE_VIEW) && !m->is_reply) {
    describe_marks(text, m->sync.mark, m->sync.durable_mark);
  }
  return g_string_free(text, FALSE);
}
