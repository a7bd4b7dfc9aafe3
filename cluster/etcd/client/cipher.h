/* cipher.h - encrypts the values that a host sends to etcd and to the object store.
 *
 * fs/doc/format.md specifies the keys and the layout. The cipher is AES-256-SIV (RFC 5297), because a
 * virtual machine that returns to a snapshot can repeat its random numbers, and a repeated nonce then
 * reveals only that two values are equal. Each value is bound to its name, so it cannot be moved.
 *
 * Errors: data that fails authentication is replaced by data that fails the checksums above this layer,
 * so that it counts as corrupt. It must not count as absent, or as a failed request that is worth
 * repeating.
 *
 * Threading: only one thread at a time may use a cipher. Only cipher_new blocks.
 */
#pragma once

#include <glib.h>

/* The start of the text that cipher_enter_store returns. */
#define CIPHER_NAME " aes-siv "

typedef struct Cipher Cipher;

/* Reads the key file at `path`. Returns NULL and sets `error` if the file is malformed, or if other
 * users have access to it (secret_file.h). From then on, the process does not dump core. */
Cipher *cipher_new(const char *path, GError **error);
void cipher_free(Cipher *cipher); /* Accepts NULL. */
/* Returns FALSE and sets `error` if the key is unfit for a new store. */
gboolean cipher_check_new_key(const Cipher *cipher, GError **error);
/* Derives the keys of the store with this UUID, which replace those of any earlier call. Returns the
 * new text that follows the UUID in the store's format key, and that identifies the key. Returns NULL and
 * sets `error` if GnuTLS refuses the algorithms. */
char *cipher_enter_store(Cipher *cipher, const char *uuid, GError **error);

/* Returns TRUE if a value of `size` bytes under the etcd key `key` is stored encrypted. `key` lacks the
 * store's prefix. The result is FALSE if `cipher` is NULL. */
gboolean cipher_covers(const Cipher *cipher, const char *key, gsize size);
/* Encrypts such a value into `out`, which must have room for `size` + ETCD_CIPHER_BYTES bytes. */
void cipher_encrypt_value(const Cipher *cipher, const char *key, const guint8 *data, gsize size,
                          guint8 *out);
/* Returns the value whose stored form is `data`, which is a copy unless cipher_covers is TRUE. The
 * value is empty if it fails authentication. */
GBytes *cipher_read_value(const Cipher *cipher, const char *key, const guint8 *data, gsize size);

/* A range of bytes in a blob. */
typedef struct {
  gsize offset, length;
} CipherRange;

/* Returns the object that stores the blob `name`. It consists of separately encrypted frames. */
GBytes *cipher_encrypt_blob(const Cipher *cipher, const char *name, GBytes *data);
/* Returns the range of the object whose frames contain the range `wanted` of the blob. */
CipherRange cipher_frames_of(CipherRange wanted);
/* Returns the range `wanted` of a blob from those frames. The result is short if they are, and has
 * zeros in place of each frame that fails authentication. */
GBytes *cipher_decrypt_blob(const Cipher *cipher, const char *name, CipherRange wanted,
                            GBytes *frames);
/* Returns a hash of `digest` that only the holders of the key can compute. */
guint64 cipher_conceal(const Cipher *cipher, guint64 digest);
