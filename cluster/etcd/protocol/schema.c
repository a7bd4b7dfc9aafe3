/* schema.c - builds and parses the store's etcd keys, and encodes and decodes records. */
#include "cluster/etcd/protocol/schema.h"
#include "cluster/etcd/protocol/codec.h"
#include "storage/record/author.h"

#include <string.h>

#define DIGITS 16
#define TAIL_IN_ENTRY_MAX 256
#define ROOT_RECORD "0/"
#define IN_ROOT "1/"

/* ---- Keys ---- */

EtcdKey etcd_join(const char *table, const char *rest) {
  EtcdKey key;
  const gsize len = strnlen(table, sizeof key.text - 1);
  const gsize rest_len = strnlen(rest, sizeof key.text - 1 - len);
  memcpy(key.text, table, len);
  memcpy(key.text + len, rest, rest_len);
  key.text[len + rest_len] = '\0';
  return key;
}

EtcdKey etcd_key(const char *table, guint64 number) {
  char digits[DIGITS + 1] = "";
  for (guint i = DIGITS; i-- > 0; number >>= 4)
    digits[i] = "0123456789abcdef"[number & 15];
  return etcd_join(table, digits);
}

EtcdKey etcd_table(const char *table, guint64 number) {
  return etcd_join(etcd_key(table, number).text, "/");
}

EtcdKey etcd_object_key(const char *table, QfsObjectId object) {
  return etcd_key(etcd_table(table, object.placement).text, object.unique);
}

EtcdKey etcd_object_table(const char *table, QfsObjectId object) {
  return etcd_join(etcd_object_key(table, object).text, "/");
}

EtcdKey etcd_end_of(const char *table) {
  EtcdKey end = etcd_join(table, "");
  end.text[strlen(end.text) - 1]++;
  return end;
}

EtcdKey etcd_after(const char *key) {
  /* Keys never contain a NUL byte, so this is the next possible key. */
  return etcd_join(key, "\1");
}

guint64 etcd_key_number(const char *table, const char *key, guint i) {
  const gsize at = strlen(table) + i * (DIGITS + 1);
  return at < strlen(key) ? g_ascii_strtoull(key + at, NULL, 16) : 0;
}

QfsObjectId etcd_key_object(const char *table, const char *key) {
  return (QfsObjectId){etcd_key_number(table, key, 0), etcd_key_number(table, key, 1)};
}

EtcdKey etcd_file_key(const char *table, const char *key) {
  const char *dir = *key == '\0' ? ROOT_RECORD : strchr(key, '/') == NULL ? IN_ROOT : "";
  return etcd_join(etcd_join(table, dir).text, key);
}

const char *etcd_key_file(const char *key) {
  key += strlen(ETCD_ENTRIES);
  return g_str_has_prefix(key, IN_ROOT) || strcmp(key, ROOT_RECORD) == 0 ? key + 2 : key;
}

EtcdKey etcd_directory_table(const char *table, const char *dir) {
  return etcd_join(etcd_join(table, dir).text, *dir == '\0' ? IN_ROOT : "/");
}

EtcdKey etcd_table_of(const char *etcd_key) {
  EtcdKey table = etcd_join(etcd_key, "");
  strrchr(table.text, '/')[1] = '\0';
  return table;
}

/* ---- Records ---- */

gboolean etcd_has_separate_tail(const QfsRecord *record) {
  return record != NULL && record->kind == QFS_KIND_VALUE &&
         g_bytes_get_size(record->tail) > TAIL_IN_ENTRY_MAX;
}

static guint64 digest_of(GBytes *bytes) {
  return qfs_digest(g_bytes_get_data(bytes, NULL), g_bytes_get_size(bytes));
}

/* The numeric fields of a record, in the order in which they are stored. */
// clang-format off
#define NUMBERS(X, HASH)                                                                           \
  X(kind) X(number) X(timestamp) HASH(digest) X(object.placement) X(object.unique) X(tail_offset)  \
  X(attr.mode) X(attr.uid) X(attr.gid) X(attr.nlink) X(attr.rdev) X(attr.size)                     \
  X(attr.atime_ns) X(attr.mtime_ns) X(attr.ctime_ns) X(attr.btime_ns)
// clang-format on
#define WRITE(field) etcd_write_number(out, (guint64)record->field);
#define WRITE_PADDED(field) etcd_write_padded(out, record->field);
#define READ(field) record->field = etcd_read_number(&in);

GBytes *etcd_record_encode(const QfsRecord *record) {
  GByteArray *out = g_byte_array_sized_new(128);
  NUMBERS(WRITE, WRITE_PADDED)
  const gsize xattrs_len = qfs_stored_xattrs_size(record);
  guint8 *stored = g_malloc(MAX(xattrs_len, 1));
  qfs_stored_xattrs_write(record, stored);
  g_autoptr(GBytes) xattrs = g_bytes_new_take(stored, xattrs_len);
  etcd_write_bytes(out, xattrs);
  etcd_write_bytes(out, record->spans);
  etcd_write_number(out, etcd_has_separate_tail(record));
  if (etcd_has_separate_tail(record))
    etcd_write_padded(out, digest_of(record->tail));
  else
    etcd_write_bytes(out, record->tail);
  return etcd_seal(out);
}

QfsRecord *etcd_record_decode(const char *key, GBytes *value, GBytes *tail, gint64 revision,
                              gboolean *out_is_whole) {
  EtcdReader in = etcd_reader(value);
  g_autoptr(QfsRecord) record = qfs_record_new(key);
  record->seq = (guint64)revision;
  NUMBERS(READ, READ)
  g_autoptr(GBytes) xattrs = etcd_read_bytes(&in);
  qfs_stored_xattrs_read(record, g_bytes_get_data(xattrs, NULL), g_bytes_get_size(xattrs));
  qfs_set_bytes(&record->spans, etcd_read_bytes(&in));
  const gboolean is_separate = etcd_read_number(&in) != 0;
  if (!is_separate)
    qfs_set_bytes(&record->tail, etcd_read_bytes(&in));
  else if (tail != NULL && digest_of(tail) != etcd_read_number(&in))
    return NULL;
  else if (tail != NULL)
    qfs_set_bytes(&record->tail, g_bytes_ref(tail));
  if (out_is_whole != NULL)
    *out_is_whole = !is_separate || tail != NULL;
  return !in.is_damaged && qfs_record_is_valid(record) ? g_steal_pointer(&record) : NULL;
}
