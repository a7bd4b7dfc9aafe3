/* trash_losses.h - keeps the losses of a trash (storage/record/trash_entry.h) within bounded space.
 *
 * Both engines pass every row of their trash through this module, once in each sweep. If there are more
 * than QFS_LOSSES_MAX losses, those of the directories that have the most are summarized by one range
 * each. If too many directories have losses, the oldest are summarized by one range for the whole store.
 * A loss is deleted only in a later sweep, after the range that covers it has been found on stable
 * storage, so that no failure can drop both.
 *
 * The first loss after an entry of the same name is never summarized, and does not count against the
 * limit. An entry is therefore known to be the last deletion of its name, whatever these ranges cover.
 * Advance ranges give no such assurance, so they are never merged with them.
 *
 * Memory grows with the number of directories that have rows in the trash.
 *
 * Threading: only one thread at a time may use an object. No function blocks or fails.
 */
#pragma once

#include "storage/record/trash_entry.h"

#define QFS_LOSSES_MAX 1024

typedef struct QfsLosses QfsLosses;

QfsLosses *qfs_losses_new(void);
void qfs_losses_free(QfsLosses *losses);

/* Begins a sweep, and abandons one that has not ended. The rows with a `seq` up to `horizon` are on
 * stable storage, and the sweep is certain to see them. */
void qfs_losses_begin(QfsLosses *losses, guint64 horizon);
/* Notes an unexpired entry or loss of `key`. The rows of one key must be consecutive, oldest first.
 * Returns FALSE for a loss that must be deleted because a range covers it. */
gboolean qfs_losses_note(QfsLosses *losses, const QfsRecord *row, const char *key, guint64 until);
/* Notes a loss that could not be stored. The following sweeps return a range for it until they find one. */
void qfs_losses_note_unstored(QfsLosses *losses, const QfsRecord *loss);

/* Ends a sweep that has seen all rows. Returns a new array of the ranges to store (QfsRecord), each
 * with the highest UNTIL that it covers as its `seq`. Sets *out_is_unfinished if another sweep is needed.
 * `limit` is the number of losses that may stay, at most QFS_LOSSES_MAX. */
GPtrArray *qfs_losses_end(QfsLosses *losses, guint limit, gboolean *out_is_unfinished);
