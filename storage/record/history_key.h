/* history_key.h - the keys under which historical versions are stored.
 *
 * When a version is replaced while a snapshot (cluster/retention.h) still needs it, the version
 * is kept as a record under an internal key:
 *
 *   /past/DIRECTORY/NAME 01 01 UNTIL
 *
 * UNTIL identifies the newest snapshot that contains the version, in 16 hexadecimal digits. A
 * byte 01 in NAME is escaped as 01 02. The historical versions of a directory therefore sort by
 * name, and the versions of one name sort by time. A history key has the same placement hash as
 * the key that it was derived from.
 *
 * The functions are pure and may be called from any thread.
 */
#pragma once

#include <glib.h>

#define QFS_HISTORY_PREFIX "/past/"
/* A key that sorts directly after all keys of historical versions in qfs_key_order. It is the
 * upper bound for iterating over those keys. */
#define QFS_AFTER_ALL_HISTORY "/past0/x"
/* The internal directory that holds one record for each snapshot. Its name is part of the format. */
#define QFS_SNAPSHOTS_DIR "/past/moments"

/* Returns TRUE if `key` belongs to a historical version or to the record of a snapshot. */
static inline gboolean qfs_key_is_history(const char *key) {
  return key[0] == '/' && g_str_has_prefix(key, QFS_HISTORY_PREFIX);
}

/* Returns the position of the snapshot whose record has this key, or 0 for any other key. */
guint64 qfs_snapshot_key_position(const char *key);

/* Returns TRUE if `key` belongs to a historical version, and not to the record of a snapshot. */
static inline gboolean qfs_key_is_old_version(const char *key) {
  return qfs_key_is_history(key) && qfs_snapshot_key_position(key) == 0;
}

/* Returns the internal key that stores the version that `key` had up to the snapshot `until`.
 * The caller frees the result. */
char *qfs_history_key(const char *key, guint64 until);
/* Parses the internal key of a historical version. Returns the file's original key, and sets
 * *out_until (may be NULL) to the newest snapshot that contains the version. Returns NULL if
 * `history_key` is any other key. The caller frees the result. */
char *qfs_history_key_original(const char *history_key, guint64 *out_until);
