/* snapshot_name.h - the names of snapshots below .quorumfs, and the time formats used in them.
 * The functions keep no state and may be called from any thread. */
#pragma once

#include "cluster/retention.h"

#define QFS_AT_NAME "at"
#define QFS_BEFORE_NAME "before"
#define QFS_SNAPSHOTS_NAME "snapshots"
#define QFS_WHEN_NOW "now"
#define QFS_WHEN_PREVIOUS "previous"
#define QFS_NO_HISTORY                                                                             \
  "snapshots are not supported by the etcd engine; use its trash: 'quorumfs log FILE' lists "      \
  "versions for 'quorumfs get --at', and 'quorumfs undelete' restores deleted and replaced "       \
  "files; "                                                                                        \
  "'quorumfs diff', 'quorumfs restore --at' and '.quorumfs/at/' accept a recent time"

/* Formats `time_s` (seconds since 1970) in UTC, as in "2026-12-18T10:00:00Z". The caller frees
 * the result. */
char *qfs_snapshot_time_text(gint64 time_s);
/* Parses `text` into seconds since 1970, and returns FALSE if it is invalid. Two forms are
 * accepted:
 * - An ISO 8601 date and time, which is local time unless it names a zone. Omitted seconds are
 *   0, an omitted time is midnight, and an omitted date is that of `now_s`.
 * - A duration with a unit (units.h) before `now_s`, such as "-90s", "-1.5h" or "-1d12h". */
gboolean qfs_snapshot_time_parse(const char *text, gint64 now_s, gint64 *out_s);

/* Returns the allocated name of an unlisted directory in .quorumfs/at through which `undelete` reads
 * the trash entry with this UNTIL (storage/record/trash_entry.h) in the directory number `dir`. */
char *qfs_trash_name(guint64 dir, guint64 until);
/* Reverses qfs_trash_name. Returns FALSE for any other name. */
gboolean qfs_trash_name_parse(const char *name, guint64 *out_dir, guint64 *out_until);

/* Returns TRUE if `--at` gives `name` another meaning, which a snapshot of that name would hide: "now",
 * "previous", an age or a trash entry. Dates are not reserved, because backups are often named so. */
gboolean qfs_snapshot_name_is_reserved(const char *name);
