/* history_key.h - the keys of past versions.
 *
 * A version that was replaced while some moment (cluster/retention.h) needs it stays as a record
 * under a key of the store's own:
 *
 *   /past/DIRECTORY/NAME 01 01 UNTIL
 *
 * UNTIL is the newest moment that has the version, in 16 hexadecimal digits. The byte 01 in NAME is
 * written as 01 02. So a directory's past versions are in the order of their names, and those of
 * one name in the order of time. A past key has the placement hash of its living key.
 *
 * Threading: pure functions.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

#define QFS_PAST_PREFIX "/past/"
/* A key behind all past ones, and before all others, in qfs_key_order. */
#define QFS_AFTER_ALL_PAST "/past0/x"
/* The records of the moments themselves. */
#define QFS_MOMENTS_DIR "/past/moments"

/* Is it the key of a past version, or of a moment? */
static inline gboolean qfs_key_is_past(const char *key) {
  return key[0] == '/' && g_str_has_prefix(key, QFS_PAST_PREFIX);
}

/* The key of the version that `key` had up to the moment `until`; newly allocated. */
char *qfs_past_key(const char *key, guint64 until);
/* The reverse: the living key, newly allocated. NULL: `past_key` is not that of a past version.
 * `out_until` may be NULL. */
char *qfs_past_key_living(const char *past_key, guint64 *out_until);

G_END_DECLS
