/* moments.h - finds the moments to which `undelete DIR` could return, and decides whether it must ask.
 *
 * Each deletion names the moment just before it, and that moment alone defines what is restored
 * (deleted.h). Sidecars, keys that expire and files that were renamed over name no moment.
 *
 * A *run* is the deletions by one process, without a pause of QFS_RUN_PAUSE_NS, of files that existed when
 * it began. Deleting a younger file does not end it. All unknown processes count as one. A *burst* joins
 * adjacent runs of any processes, as in a shell loop. A burst is only offered, and never chosen unasked.
 *
 * If this module chooses a wrong moment, make it ask in that case. Do not add another inference.
 *
 * Threading: call these functions from one thread. None of them blocks or fails.
 */
#pragma once

#include "fs/cli/history/deleted.h"

/* The shortest pause that separates two actions of one program. */
#define QFS_RUN_PAUSE_NS G_GINT64_CONSTANT(2000000000)

typedef struct QfsMoment QfsMoment;
struct QfsMoment {
  const QfsDeleted *node;
  const QfsRecord *row;       /* The entry or loss. */
  gint64 named_ns, time_ns;   /* From when until when the file had its name. */
  gboolean is_wanted;         /* The name is missing. */
  QfsMoment *run, *burst;     /* The first deletions of those that this one belongs to. */
  guint run_size, burst_size; /* The numbers of wanted names in those that begin here. */
};

/* Returns a new array of the QfsMoments at and below `top`, oldest first, which point into that tree. If
 * nothing is missing and the files are not restored `in_place`, all names are wanted. */
GArray *qfs_moments_find(QfsDeleted *top, gboolean in_place);
/* Returns the moment whose qfs_deleted_source is `id`, or NULL. */
const QfsMoment *qfs_moments_lookup(const GArray *moments, const char *id);
/* Returns the last deletion of a wanted name, or NULL. Any entry takes precedence over a loss. */
const QfsMoment *qfs_moments_last(const GArray *moments);
/* Returns TRUE if going back to `moment` selects some file for the name of `deletion`. */
gboolean qfs_moment_returns(const QfsMoment *moment, const QfsMoment *deletion,
                            const QfsDeleted *top);
/* Returns TRUE if the run of `end` may be undone without asking. `end` is the deletion of `top` if that
 * `is_gone`, and otherwise the result of qfs_moments_last. */
gboolean qfs_moments_is_certain(const GArray *moments, const QfsMoment *end, const QfsDeleted *top,
                                gboolean is_gone);
/* Returns a new array that borrows the moments to offer, the largest removal first. They are the starts of
 * the three largest and the two latest removals, `likely`, the moment at which the most wanted files
 * existed, and the last lost directory, whose size is unknown. */
GPtrArray *qfs_moments_offer(const GArray *moments, const QfsMoment *likely);
/* Returns the start of the largest removal that going back to `chosen` does not undo, or NULL. */
const QfsMoment *qfs_moments_remaining(const GArray *moments, const QfsMoment *chosen,
                                       const QfsDeleted *top);
