/* retention.h - moments of a store: which ones are kept, and which one a time means.
 *
 * An engine numbers all its changes. A *moment* is a position in that order, and so a state of the
 * whole store. A *snapshot* is a moment with a name, which stays until somebody ends it. The others
 * are *automatic*. kv.h says what an engine promises of them.
 *
 * Threading: pure functions.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* Automatic moments are so far apart, and are kept for so long unless the mount says otherwise. */
#define QFS_MOMENT_STEP_S 10
#define QFS_HISTORY_S_DEFAULT (24 * 3600)

typedef struct {
  guint64 position; /* never 0 */
  /* Wall clock, in seconds since 1970. No two automatic moments have the same. */
  gint64 time_s;
  /* Seconds for which the store had been mounted. Ages go by this, because it never jumps. */
  gint64 uptime_s;
  char *name; /* of a snapshot; NULL: it is automatic */
  /* Bytes of its values that the living store has no more, of one copy each, as counted last. */
  guint64 room;
} QfsMoment;

/* An array of QfsMoment that owns their names. Such arrays are in the order of positions. */
GArray *qfs_moments_new(void);
void qfs_moments_add(GArray *moments, const QfsMoment *moment); /* a copy */

/* Is an automatic moment still to be kept? It shows the store from `from_s` until the next moment
 * at `until_s`; all times are uptimes. Of the last ten minutes every moment is kept. Of the last
 * hour those are kept that show a full minute, and of the rest of `history_s` a full hour. */
gboolean qfs_moment_is_worth_keeping(gint64 from_s, gint64 until_s, gint64 now_s, guint history_s);

/* The newest moment that was made at or before a time of the wall clock; borrowed. NULL: none. */
const QfsMoment *qfs_moments_at(const GArray *moments, gint64 time_s);
/* The snapshot of this name; borrowed. NULL: none. */
const QfsMoment *qfs_moments_named(const GArray *moments, const char *name);

G_END_DECLS
