/* snapshot_name.h - the names of moments below .quorumfs. Pure functions, any thread. */
#pragma once

#include "cluster/retention.h"

G_BEGIN_DECLS

#define QFS_AT_NAME "at"
#define QFS_SNAPSHOTS_NAME "snapshots"
#define QFS_NO_PAST "a store in etcd keeps no past: snapshots and moments need the embedded engine"

/* "2026-12-18T10:00:00Z"; newly allocated. */
char *qfs_moment_time_text(gint64 time_s);
/* The time that `text` means, in seconds since 1970. It is a date and time of ISO 8601, local
 * unless it names a zone. The seconds may be left out, or the time of day (its beginning), or the
 * date (that of `now_s`). Or it is a time before `now_s`: "-90s", "-5m", "-1h30m", "-2d", "-1w". */
gboolean qfs_moment_time_parse(const char *text, gint64 now_s, gint64 *out_s);

G_END_DECLS
