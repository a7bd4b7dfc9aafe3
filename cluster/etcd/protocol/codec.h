/* codec.h - the encoding of values in etcd: a sequence of numbers and strings, followed by a
 * checksum.
 *
 * A number is a LEB128 varint. A string is its length followed by its bytes. The last 8 bytes of
 * a value are the XXH3 hash of the preceding bytes, because etcd does not verify the data that
 * it reads from disk.
 *
 * Errors: a reader records malformed input in its `is_damaged` flag.
 *
 * Threading: the functions have no shared state.
 */
#pragma once

#include <glib.h>

/* These functions append a number, a byte string or a text string to the value being built in
 * `out`. */
void etcd_write_number(GByteArray *out, guint64 number);
void etcd_write_bytes(GByteArray *out, GBytes *bytes);
void etcd_write_text(GByteArray *out, const char *text);
/* Appends a number in the same ten bytes whatever its size, which etcd_read_number reads like any
 * other. Use it for every number that derives from a file's content, such as a hash, because
 * encryption does not hide the length of a value. */
void etcd_write_padded(GByteArray *out, guint64 number);
/* Appends the checksum and returns the finished value. Takes ownership of `out`. */
GBytes *etcd_seal(GByteArray *out);

/* A cursor over an encoded value. If the input is corrupt or truncated, reads return zeros and
 * empty strings, and `is_damaged` is set. */
typedef struct {
  const guint8 *at, *end;
  gboolean is_damaged;
} EtcdReader;

/* Verifies the checksum of `value` and returns a reader that borrows it. */
EtcdReader etcd_reader(GBytes *value);
/* Returns TRUE if the reader has unread input. */
static inline gboolean etcd_has_more(const EtcdReader *in) {
  return in->at != in->end;
}
/* Reads the next number, or returns 0 if the input is corrupt. */
guint64 etcd_read_number(EtcdReader *in);
/* Reads the next string as bytes. The caller owns the reference. */
GBytes *etcd_read_bytes(EtcdReader *in);
/* Reads the next string as text. The caller frees the result. */
char *etcd_read_text(EtcdReader *in);

/* Encodes one number as 8 big-endian bytes without a checksum, so that etcd's bytewise
 * comparison orders such values numerically. */
GBytes *etcd_counter_new(guint64 number);
/* Decodes a value made by etcd_counter_new. Returns 0 if `value` is NULL or has the wrong size. */
guint64 etcd_counter_read(GBytes *value);
