/* codec.c - encodes and decodes the numbers, strings and checksums of values stored in etcd. */
#include "cluster/etcd/protocol/codec.h"
#include "storage/record/record.h"

#include <string.h>

#define NUMBER_BYTES_MAX 10

static void write_varint(GByteArray *out, guint64 number, guint min_bytes) {
  guint8 bytes[NUMBER_BYTES_MAX];
  guint n = 0;
  for (; number >= 0x80 || n + 1 < min_bytes; number >>= 7)
    bytes[n++] = (guint8)(number | 0x80);
  bytes[n++] = (guint8)number;
  g_byte_array_append(out, bytes, n);
}

void etcd_write_number(GByteArray *out, guint64 number) {
  write_varint(out, number, 1);
}

void etcd_write_padded(GByteArray *out, guint64 number) {
  write_varint(out, number, NUMBER_BYTES_MAX);
}

static void write_string(GByteArray *out, gconstpointer data, gsize len) {
  etcd_write_number(out, len);
  g_byte_array_append(out, data, (guint)len);
}

void etcd_write_bytes(GByteArray *out, GBytes *bytes) {
  write_string(out, g_bytes_get_data(bytes, NULL), g_bytes_get_size(bytes));
}

void etcd_write_text(GByteArray *out, const char *text) {
  write_string(out, text, strlen(text));
}

static guint64 checksum(const guint8 *data, gsize len) {
  const guint64 digest = qfs_digest(data, len);
  return GUINT64_TO_BE(digest);
}

GBytes *etcd_seal(GByteArray *out) {
  const guint64 sum = checksum(out->data, out->len);
  return g_byte_array_free_to_bytes(g_byte_array_append(out, (const guint8 *)&sum, sizeof sum));
}

EtcdReader etcd_reader(GBytes *value) {
  gsize len;
  const guint8 *data = g_bytes_get_data(value, &len);
  if (len >= sizeof(guint64)) {
    len -= sizeof(guint64);
    const guint64 sum = checksum(data, len);
    if (memcmp(data + len, &sum, sizeof sum) == 0)
      return (EtcdReader){data, data + len, FALSE};
  }
  return (EtcdReader){.is_damaged = TRUE};
}

guint64 etcd_read_number(EtcdReader *in) {
  guint64 number = 0;
  for (guint shift = 0; shift < 64 && etcd_has_more(in); shift += 7) {
    number |= (guint64)(*in->at & 0x7f) << shift;
    if (*in->at++ < 0x80)
      return number;
  }
  *in = (EtcdReader){.is_damaged = TRUE};
  return 0;
}

static const char *read_string(EtcdReader *in, gsize *out_len) {
  const guint64 len = etcd_read_number(in);
  if (in->is_damaged || len > (guint64)(in->end - in->at)) {
    *in = (EtcdReader){.is_damaged = TRUE};
    *out_len = 0;
    return "";
  }
  *out_len = len;
  in->at += len;
  return (const char *)in->at - len;
}

GBytes *etcd_read_bytes(EtcdReader *in) {
  gsize len;
  const char *data = read_string(in, &len);
  return len > 0 ? g_bytes_new(data, len) : qfs_bytes_none();
}

char *etcd_read_text(EtcdReader *in) {
  gsize len;
  const char *data = read_string(in, &len);
  return g_strndup(data, len);
}

GBytes *etcd_counter_new(guint64 number) {
  number = GUINT64_TO_BE(number);
  return g_bytes_new(&number, sizeof number);
}

guint64 etcd_counter_read(GBytes *value) {
  guint64 number = 0;
  if (value != NULL && g_bytes_get_size(value) == sizeof number)
    memcpy(&number, g_bytes_get_data(value, NULL), sizeof number);
  return GUINT64_FROM_BE(number);
}
