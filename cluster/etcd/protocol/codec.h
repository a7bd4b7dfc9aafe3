/* codec.h - values in etcd as a sequence of numbers and strings, closed by a checksum.
 *
 * A number is a LEB128 varint. A string is its length and its bytes. The last 8 bytes are the XXH3
 * of the others, because etcd does not verify what it reads from its disk. Pure functions.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

void etcd_write_number(GByteArray *out, guint64 number);
void etcd_write_bytes(GByteArray *out, GBytes *bytes);
void etcd_write_text(GByteArray *out, const char *text);
/* Adds the checksum, and frees `out`. */
GBytes *etcd_seal(GByteArray *out);

/* A reader of damaged or short input returns zeros and empty strings, and sets `is_damaged`. */
typedef struct {
  const guint8 *at, *end;
  gboolean is_damaged;
} EtcdReader;

EtcdReader etcd_reader(GBytes *value); /* borrows `value` */
static inline gboolean etcd_has_more(const EtcdReader *in) {
  return in->at != in->end;
}
guint64 etcd_read_number(EtcdReader *in);
GBytes *etcd_read_bytes(EtcdReader *in); /* a new reference */
char *etcd_read_text(EtcdReader *in);    /* newly allocated */

/* A value that is one number, big-endian and without a checksum, so that etcd can compare it. */
GBytes *etcd_counter_new(guint64 number);
guint64 etcd_counter_read(GBytes *value); /* 0 of NULL, and of another size */

G_END_DECLS
