/* nocipher.c - an LD_PRELOAD library that makes GnuTLS refuse every authenticated cipher, as it refuses
 * AES-SIV in FIPS mode. It needs no header of GnuTLS, which is an optional dependency. */

#define GNUTLS_E_UNWANTED_ALGORITHM (-22)

int gnutls_aead_cipher_init(void *handle, int algorithm, const void *key);

int gnutls_aead_cipher_init(void *handle, int algorithm, const void *key) {
  (void)handle;
  (void)algorithm;
  (void)key;
  return GNUTLS_E_UNWANTED_ALGORITHM;
}
