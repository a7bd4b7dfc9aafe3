/* trash_row.c - builds, encodes and decodes the etcd keys of trash entries. */
#include "cluster/etcd/protocol/trash_row.h"
#include "cluster/etcd/protocol/codec.h"

#include <string.h>

EtcdKey etcd_trash_key(const char *table, const char *key, guint64 until) {
  return etcd_key(etcd_join(etcd_file_key(table, key).text, "/").text, until);
}

char *etcd_trash_key_parse(const char *etcd_key, guint64 *out_until) {
  const EtcdKey entry = etcd_join(ETCD_ENTRIES, etcd_key + strlen(ETCD_TRASH));
  const char *key = etcd_key_file(entry.text), *slash = strrchr(key, '/');
  *out_until = slash != NULL ? etcd_key_number("/", slash, 0) : 0;
  return g_strndup(key, slash != NULL ? (gsize)(slash - key) : 0);
}

EtcdKey etcd_hold_key(const QfsRecord *entry) {
  return etcd_key(etcd_object_table(ETCD_HOLDS, entry->object).text, entry->seq);
}

void etcd_trash_row_put(GArray *ops, const QfsRecord *entry, gboolean in_bucket) {
  g_autoptr(GBytes) record = etcd_record_encode(entry);
  GByteArray *out = g_byte_array_new();
  etcd_write_number(out, in_bucket != FALSE);
  etcd_write_bytes(out, record);
  etcd_put(ops, etcd_trash_key(ETCD_TRASH, entry->key, entry->seq).text, etcd_seal(out));
  if (etcd_has_separate_tail(entry))
    etcd_put(ops, etcd_trash_key(ETCD_TRASH_TAILS, entry->key, entry->seq).text,
             g_bytes_ref(entry->tail));
  if (!qfs_object_is_none(entry->object))
    etcd_put(ops, etcd_hold_key(entry).text, qfs_bytes_none());
}

void etcd_trash_row_delete(GArray *ops, const QfsRecord *entry) {
  etcd_delete(ops, etcd_trash_key(ETCD_TRASH, entry->key, entry->seq).text, NULL);
  etcd_trash_row_delete_data(ops, entry);
}

void etcd_trash_row_delete_data(GArray *ops, const QfsRecord *entry) {
  etcd_delete(ops, etcd_trash_key(ETCD_TRASH_TAILS, entry->key, entry->seq).text, NULL);
  if (!qfs_object_is_none(entry->object))
    etcd_delete(ops, etcd_hold_key(entry).text, NULL);
}

QfsRecord *etcd_trash_row_decode(const EtcdRow *row, GBytes *tail, gboolean *out_is_whole,
                                 gboolean *out_in_bucket) {
  guint64 until;
  g_autofree char *key = etcd_trash_key_parse(row->key, &until);
  EtcdReader in = etcd_reader(row->value);
  const gboolean in_bucket = etcd_read_number(&in) != 0;
  g_autoptr(GBytes) record = etcd_read_bytes(&in);
  if (out_in_bucket != NULL)
    *out_in_bucket = in_bucket;
  return etcd_record_decode(key, record, tail, (gint64)until, out_is_whole);
}
