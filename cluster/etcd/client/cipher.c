/* cipher.c - reads the key file, derives a store's keys, and encrypts values and blobs with GnuTLS. */
#include "cluster/etcd/client/cipher.h"

#include "cluster/engine.h"
#include "cluster/etcd/client/secret_file.h"
#include "cluster/etcd/protocol/schema.h"
#include "cluster/etcd/protocol/txn.h"
#include "cluster/etcd/values/chunk_map.h"

#include <fcntl.h>
#include <gnutls/crypto.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#define OPTION "encryption_key_file"
#define KEY_BYTES 32
#define KEY_FILE_BYTES_MAX 1024
#define CHECK_BYTES 16
#define NONCE_BYTES 16
#define TAG_BYTES 16
G_STATIC_ASSERT(NONCE_BYTES + TAG_BYTES == ETCD_CIPHER_BYTES);
/* A frame holds a whole chunk with its checksum, so a read of one chunk usually needs one frame. */
#define FRAME_BYTES (QFS_CHUNK_SIZE + ETCD_CHECKSUM_BYTES)
#define STORED_FRAME_BYTES (FRAME_BYTES + ETCD_CIPHER_BYTES)

struct Cipher {
  guint8 key[KEY_BYTES]; /* From the key file. */
  guint8 naming_key[KEY_BYTES];
  gnutls_aead_cipher_hd_t siv; /* NULL until the store is known. */
};

/* Once cipher_enter_store has succeeded, GnuTLS fails only if it lacks memory or random numbers. */
static void require(int result) {
  if (result < 0)
    g_error("encryption has failed: %s", gnutls_strerror(result));
}

/* ---- Keys ---- */

static gpointer refuse(GError **error, const char *reason) {
  g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG, OPTION ": %s", reason);
  return NULL;
}

/* GnuTLS keeps copies of the keys on the heap, and they pass through stacks and registers, so no part
 * of the process may be dumped. The filter is for debuggers such as gcore, which root can use on a
 * process that is not dumpable. It comes first, because only root may write it afterwards. */
static void forbid_core_dumps(void) {
  const int filter = open("/proc/self/coredump_filter", O_WRONLY | O_CLOEXEC);
  if (filter >= 0) {
    if (write(filter, "0", 1) != 1)
      g_info("cannot exclude this process's memory from the core dumps of debuggers");
    close(filter);
  }
  prctl(PR_SET_DUMPABLE, 0);
}

Cipher *cipher_new(const char *path, GError **error) {
  static const char malformed[] =
      "the file must contain one line with 32 random bytes in base64, as "
      "'head -c 32 /dev/urandom | base64' prints; a passphrase is no key";
  struct stat st;
  if (stat(path, &st) == 0 && !S_ISDIR(st.st_mode)) {
    if (S_ISBLK(st.st_mode) || S_ISCHR(st.st_mode))
      return refuse(error, malformed);
    const char *advice = secret_file_privacy_advice(path);
    if (advice != NULL) {
      g_autofree char *reason = g_strdup_printf(
          "other users have access to the file; %s, and change the key if they may have read it",
          advice);
      return refuse(error, reason);
    }
    if (st.st_size == KEY_BYTES || st.st_size > KEY_FILE_BYTES_MAX)
      return refuse(error, malformed);
  }
  forbid_core_dumps();
  g_autofree char *text = secret_file_read(OPTION, path, error);
  if (text == NULL)
    return NULL;
  if (!g_regex_match_simple("^[A-Za-z0-9+/]{43}=$", g_strstrip(text), G_REGEX_RAW, 0))
    return refuse(error, malformed);
  Cipher *cipher = g_new0(Cipher, 1);
  gsize size;
  memcpy(cipher->key, g_base64_decode_inplace(text, &size), KEY_BYTES);
  return cipher;
}

void cipher_free(Cipher *cipher) {
  if (cipher == NULL)
    return;
  g_clear_pointer(&cipher->siv, gnutls_aead_cipher_deinit);
  explicit_bzero(cipher, sizeof *cipher);
  g_free(cipher);
}

gboolean cipher_check_new_key(const Cipher *cipher, GError **error) {
  static const guint8 zeros[KEY_BYTES];
  if (memcmp(cipher->key, zeros, KEY_BYTES) != 0)
    return TRUE;
  refuse(error, "the key consists of zeros, so it would protect nothing; create one with "
                "'head -c 32 /dev/urandom | base64'");
  return FALSE;
}

static gnutls_datum_t datum_of(gconstpointer data, gsize size) {
  return (gnutls_datum_t){(guint8 *)data, (guint)size};
}

/* Fills `out` by HKDF-SHA256 (RFC 5869). Returns the result of GnuTLS. */
static int derive(const Cipher *cipher, const char *uuid, const char *label, guint8 *out,
                  gsize size) {
  guint8 extracted[KEY_BYTES];
  const gnutls_datum_t key = datum_of(cipher->key, KEY_BYTES), salt = datum_of(uuid, strlen(uuid)),
                       middle = datum_of(extracted, sizeof extracted),
                       info = datum_of(label, strlen(label));
  const int result = gnutls_hkdf_extract(GNUTLS_MAC_SHA256, &key, &salt, extracted);
  return result < 0 ? result : gnutls_hkdf_expand(GNUTLS_MAC_SHA256, &middle, &info, out, size);
}

char *cipher_enter_store(Cipher *cipher, const char *uuid, GError **error) {
  guint8 siv_key[2 * KEY_BYTES], check[CHECK_BYTES];
  const gnutls_datum_t key = datum_of(siv_key, sizeof siv_key);
  gnutls_aead_cipher_hd_t siv = NULL;
  int result = derive(cipher, uuid, "quorumfs cipher", siv_key, sizeof siv_key);
  if (result >= 0)
    result = derive(cipher, uuid, "quorumfs names", cipher->naming_key, sizeof cipher->naming_key);
  if (result >= 0)
    result = derive(cipher, uuid, "quorumfs check", check, sizeof check);
  if (result >= 0)
    result = gnutls_aead_cipher_init(&siv, GNUTLS_CIPHER_AES_256_SIV, &key);
  if (result < 0) {
    g_autofree char *reason =
        g_strdup_printf("GnuTLS refuses the cipher AES-256-SIV or its keys, as it does in FIPS "
                        "mode; mount the store on a host that allows this cipher (%s)",
                        gnutls_strerror(result));
    return refuse(error, reason);
  }
  g_clear_pointer(&cipher->siv, gnutls_aead_cipher_deinit);
  cipher->siv = siv;
  g_autofree char *text = g_base64_encode(check, sizeof check);
  return g_strconcat(CIPHER_NAME, text, NULL);
}

guint64 cipher_conceal(const Cipher *cipher, guint64 digest) {
  guint64 mac[4];
  require(gnutls_hmac_fast(GNUTLS_MAC_SHA256, cipher->naming_key, sizeof cipher->naming_key,
                           &digest, sizeof digest, mac));
  return mac[0];
}

/* ---- Messages, which consist of a nonce, a tag and the encrypted data ---- */

static void encrypt_message(const Cipher *cipher, const char *name, const guint8 *data, gsize size,
                            guint8 *out) {
  size_t capacity = size + TAG_BYTES;
  require(gnutls_rnd(GNUTLS_RND_NONCE, out, NONCE_BYTES));
  require(gnutls_aead_cipher_encrypt(cipher->siv, out, NONCE_BYTES, name, strlen(name), TAG_BYTES,
                                     data, size, out + NONCE_BYTES, &capacity));
}

/* `size` must exceed ETCD_CIPHER_BYTES. Returns FALSE if the message fails authentication, and `out`
 * then holds garbage. */
static gboolean decrypt_message(const Cipher *cipher, const char *name, const guint8 *message,
                                gsize size, guint8 *out) {
  size_t capacity = size - ETCD_CIPHER_BYTES;
  return gnutls_aead_cipher_decrypt(cipher->siv, message, NONCE_BYTES, name, strlen(name),
                                    TAG_BYTES, message + NONCE_BYTES, size - NONCE_BYTES, out,
                                    &capacity) == 0;
}

/* ---- Values in etcd ---- */

gboolean cipher_covers(const Cipher *cipher, const char *key, gsize size) {
  /* A host reads the first three before it knows the key, and etcd must compare the others. */
  static const char *const plain[] = {ETCD_FORMAT_KEY, ETCD_BUCKET_KEY, ETCD_OWNER,
                                      ETCD_GUARDS,     ETCD_ACKS,       ETCD_OBJECTS};
  if (cipher == NULL || size == 0)
    return FALSE;
  for (guint i = 0; i < G_N_ELEMENTS(plain); i++)
    if (g_str_has_prefix(key, plain[i]))
      return FALSE;
  return TRUE;
}

void cipher_encrypt_value(const Cipher *cipher, const char *key, const guint8 *data, gsize size,
                          guint8 *out) {
  g_autofree char *name = g_strconcat("etcd ", key, NULL);
  encrypt_message(cipher, name, data, size, out);
}

GBytes *cipher_read_value(const Cipher *cipher, const char *key, const guint8 *data, gsize size) {
  if (!cipher_covers(cipher, key, size))
    return g_bytes_new(data, size);
  if (size <= ETCD_CIPHER_BYTES || cipher->siv == NULL)
    return g_bytes_new(NULL, 0);
  g_autofree char *name = g_strconcat("etcd ", key, NULL);
  g_autofree guint8 *value = g_malloc(size - ETCD_CIPHER_BYTES);
  return decrypt_message(cipher, name, data, size, value)
             ? g_bytes_new_take(g_steal_pointer(&value), size - ETCD_CIPHER_BYTES)
             : g_bytes_new(NULL, 0);
}

/* ---- Blobs in the object store ---- */

static char *frame_name(const char *blob, gsize frame) {
  return g_strdup_printf("blob %s %" G_GSIZE_FORMAT, blob, frame);
}

static gsize count_frames(gsize size) {
  return (size + FRAME_BYTES - 1) / FRAME_BYTES;
}

GBytes *cipher_encrypt_blob(const Cipher *cipher, const char *name, GBytes *data) {
  gsize size;
  const guint8 *bytes = g_bytes_get_data(data, &size);
  const gsize stored_size = size + count_frames(size) * ETCD_CIPHER_BYTES;
  guint8 *out = g_malloc(stored_size);
  for (gsize i = 0; i < count_frames(size); i++) {
    g_autofree char *frame = frame_name(name, i);
    encrypt_message(cipher, frame, bytes + i * FRAME_BYTES,
                    MIN(FRAME_BYTES, size - i * FRAME_BYTES), out + i * STORED_FRAME_BYTES);
  }
  return g_bytes_new_take(out, stored_size);
}

CipherRange cipher_frames_of(CipherRange wanted) {
  const gsize first = wanted.offset / FRAME_BYTES,
              end = count_frames(wanted.offset + wanted.length);
  return (CipherRange){first * STORED_FRAME_BYTES, (end - first) * STORED_FRAME_BYTES};
}

GBytes *cipher_decrypt_blob(const Cipher *cipher, const char *name, CipherRange wanted,
                            GBytes *frames) {
  gsize stored_size, size = 0;
  const guint8 *stored = g_bytes_get_data(frames, &stored_size);
  guint8 *out = g_malloc(stored_size);
  for (gsize at = 0, i = wanted.offset / FRAME_BYTES; at + ETCD_CIPHER_BYTES < stored_size;
       at += STORED_FRAME_BYTES, i++) {
    g_autofree char *frame = frame_name(name, i);
    const gsize length = MIN(stored_size - at, STORED_FRAME_BYTES);
    if (!decrypt_message(cipher, frame, stored + at, length, out + size))
      memset(out + size, 0, length - ETCD_CIPHER_BYTES);
    size += length - ETCD_CIPHER_BYTES;
  }
  g_autoptr(GBytes) all = g_bytes_new_take(out, size);
  const gsize skipped = MIN(wanted.offset % FRAME_BYTES, size);
  return g_bytes_new_from_bytes(all, skipped, MIN(wanted.length, size - skipped));
}
