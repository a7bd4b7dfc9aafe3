/* version_xattrs.c - formats the version and the identity of a file. See version_xattrs.h. */
#include "fs/util/version_xattrs.h"

#include <sys/random.h>

#define HEX64 "%016" G_GINT64_MODIFIER "x"

/* Reading and compacting the file change none of these. A copy of a store can give a file the number and
 * the ctime of another, so the digest is needed too. */
static guint64 version_tag(const QfsRecord *record) {
  const guint64 parts[] = {GUINT64_TO_LE(record->number), GUINT64_TO_LE(record->digest),
                           GUINT64_TO_LE((guint64)record->attr.ctime_ns)};
  return qfs_digest(parts, sizeof parts);
}

char *qfs_version_text(const QfsRecord *record) {
  return g_strdup_printf("%" G_GUINT64_FORMAT "-" HEX64, record->timestamp, version_tag(record));
}

/* Returns an HMAC with a random key that lasts as long as this process. */
static GHmac *secret_hmac_new(void) {
  static GHmac *keyed;
  if (g_once_init_enter(&keyed)) {
    guchar key[32];
    if (getrandom(key, sizeof key, 0) != (gssize)sizeof key)
      g_error("getrandom has failed");
    g_once_init_leave(&keyed, g_hmac_new(G_CHECKSUM_SHA256, key, sizeof key));
  }
  return g_hmac_copy(keyed);
}

/* A new directory can inherit the number of a removed one, so the birth time is part of the file's
 * identity. With an unkeyed hash of the version, any user could confirm a guess at the content. */
char *qfs_identity_text(const QfsRecord *record) {
  const guint64 file[] = {record->number, (guint64)record->attr.btime_ns},
                version[] = {record->timestamp, version_tag(record)};
  g_autoptr(GHmac) hmac = secret_hmac_new();
  g_hmac_update(hmac, (const guchar *)version, sizeof version);
  return g_strdup_printf(HEX64 "-%.16s", qfs_digest(file, sizeof file), g_hmac_get_string(hmac));
}

QfsIdentity qfs_identity_parse(const char *text) {
  char *end;
  const guint64 file = g_ascii_strtoull(text, &end, 16);
  return *end == '-' ? (QfsIdentity){file, g_ascii_strtoull(end + 1, NULL, 16)} : (QfsIdentity){0};
}
