/* rpc_message.c - encodes and decodes the messages of .quorumfs/rpc. See rpc_message.h. */
#include "fs/protocol/rpc_message.h"
#include "storage/record/author.h"

#include <string.h>

G_STATIC_ASSERT(sizeof(QfsRpcMessage) == offsetof(QfsRpcMessage, fields) + QFS_VERB_FIELDS_BYTES);

/* A record is this head, followed by its key, its stored extended attributes and its tail. */
typedef struct {
  guint64 kind, number, timestamp, digest, tail_offset, mode, uid, gid, rdev, size;
  gint64 atime_ns, mtime_ns, ctime_ns, btime_ns;
  guint64 key_len, xattrs_len, tail_len;
} Head;

static void encode_record(const QfsRecord *record, GByteArray *out) {
  const QfsAttr *attr = &record->attr;
  const Head head = {record->kind,
                     record->number,
                     record->timestamp,
                     record->digest,
                     record->tail_offset,
                     attr->mode,
                     attr->uid,
                     attr->gid,
                     attr->rdev,
                     attr->size,
                     attr->atime_ns,
                     attr->mtime_ns,
                     attr->ctime_ns,
                     attr->btime_ns,
                     strlen(record->key),
                     qfs_stored_xattrs_size(record),
                     g_bytes_get_size(record->tail)};
  g_byte_array_append(out, (const guint8 *)&head, sizeof head);
  g_byte_array_append(out, (const guint8 *)record->key, (guint)head.key_len);
  g_byte_array_set_size(out, out->len + (guint)head.xattrs_len);
  qfs_stored_xattrs_write(record, out->data + out->len - head.xattrs_len);
  if (head.tail_len > 0)
    g_byte_array_append(out, g_bytes_get_data(record->tail, NULL), (guint)head.tail_len);
}

static guint32 encode_text(const char *text, GByteArray *out) {
  const guint len = text != NULL ? (guint)strlen(text) : 0;
  g_byte_array_append(out, (const guint8 *)text, len);
  return len;
}

GBytes *qfs_rpc_message_encode(const QfsRpcMessage *message) {
  QfsRpcMessageHead head = {.protocol = QFS_RPC_PROTOCOL,
                            .verb = message->verb,
                            .error = message->error,
                            .step = message->step};
  GByteArray *out = g_byte_array_set_size(g_byte_array_new(), sizeof head);
  head.sentence_len = encode_text(message->sentence, out);
  head.key_len = encode_text(message->key, out);
  head.key2_len = encode_text(message->key2, out);
  head.path_len = encode_text(message->path, out);
  const guint records_at = out->len;
  for (guint i = 0; message->records != NULL && i < message->records->len; i++)
    encode_record(message->records->pdata[i], out);
  head.records_len = out->len - records_at;
  if (message->data != NULL)
    g_byte_array_append(out, g_bytes_get_data(message->data, NULL),
                        (guint)g_bytes_get_size(message->data));
  head.length = out->len;
  memcpy(head.fields, message->fields, sizeof head.fields);
  memcpy(out->data, &head, sizeof head);
  return g_byte_array_free_to_bytes(out);
}

/* Decodes the record at *at, and advances *at. Returns NULL if it passes `end`. The record gets
 * copies of its bytes, because it would otherwise keep the whole message in memory. */
static QfsRecord *decode_record(const char **at, const char *end) {
  const char *from = *at;
  const gsize left = (gsize)(end - from);
  Head head;
  if (left < sizeof head)
    return NULL;
  memcpy(&head, from, sizeof head);
  if (MAX(head.key_len, MAX(head.xattrs_len, head.tail_len)) > left ||
      sizeof head + head.key_len + head.xattrs_len + head.tail_len > left)
    return NULL;
  from += sizeof head;
  g_autofree char *key = g_strndup(from, head.key_len);
  QfsRecord *record = qfs_record_new(key);
  record->kind = (QfsKind)head.kind;
  record->number = head.number;
  record->timestamp = head.timestamp;
  record->digest = head.digest;
  record->tail_offset = head.tail_offset;
  QfsAttr *attr = &record->attr;
  attr->mode = (guint32)head.mode;
  attr->uid = (guint32)head.uid;
  attr->gid = (guint32)head.gid;
  attr->rdev = head.rdev;
  attr->size = head.size;
  attr->atime_ns = head.atime_ns;
  attr->mtime_ns = head.mtime_ns;
  attr->ctime_ns = head.ctime_ns;
  attr->btime_ns = head.btime_ns;
  qfs_stored_xattrs_read(record, (const guint8 *)from + head.key_len, head.xattrs_len);
  if (head.tail_len > 0)
    qfs_set_bytes(&record->tail, g_bytes_new(from + head.key_len + head.xattrs_len, head.tail_len));
  *at += sizeof head + head.key_len + head.xattrs_len + head.tail_len;
  return record;
}

static char *decode_text(const char **at, gsize len) {
  *at += len;
  return g_strndup(*at - len, len);
}

QfsRpcMessage *qfs_rpc_message_decode(GBytes *bytes) {
  gsize len;
  const char *const start = g_bytes_get_data(bytes, &len);
  QfsRpcMessageHead head;
  if (len < sizeof head)
    return NULL;
  memcpy(&head, start, sizeof head);
  const gsize data_at = sizeof head + head.sentence_len + head.key_len + head.key2_len +
                        head.path_len + head.records_len;
  if (head.protocol != QFS_RPC_PROTOCOL || head.length != len || data_at > len)
    return NULL;
  g_autoptr(QfsRpcMessage) message = g_new(QfsRpcMessage, 1);
  *message =
      (QfsRpcMessage){.verb = head.verb,
                      .error = head.error,
                      .step = head.step,
                      .records = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref),
                      .data = g_bytes_new_from_bytes(bytes, data_at, len - data_at)};
  memcpy(message->fields, head.fields, sizeof head.fields);
  const char *at = start + sizeof head;
  message->sentence = decode_text(&at, head.sentence_len);
  message->key = decode_text(&at, head.key_len);
  message->key2 = decode_text(&at, head.key2_len);
  message->path = decode_text(&at, head.path_len);
  while (at < start + data_at) {
    g_autoptr(QfsRecord) record = decode_record(&at, start + data_at);
    if (record == NULL || !qfs_record_is_valid(record) || message->records->len == QFS_COPY_PAGE)
      return NULL;
    g_ptr_array_add(message->records, g_steal_pointer(&record));
  }
  return g_steal_pointer(&message);
}

void qfs_rpc_message_free(QfsRpcMessage *message) {
  if (message == NULL)
    return;
  g_free(message->sentence);
  g_free(message->key);
  g_free(message->key2);
  g_free(message->path);
  g_ptr_array_unref(message->records);
  g_bytes_unref(message->data);
  g_free(message);
}
