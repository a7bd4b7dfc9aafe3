/* privacy.h - finds out whether a directory that was private at a deletion has been opened since.
 *
 * After `rm www/.env; chmod 755 www`, the file must not return, because only its directory has kept it
 * secret. The trash does not record a directory's earlier permissions, so the snapshots on both sides of
 * the deletion are consulted. If none before it has the directory, a later change of its attributes counts
 * as an opening, provided that the mount admits other users.
 *
 * Threading: only one thread at a time may use an object. The functions block on the mount.
 */
#pragma once

#include "fs/cli/history/deleted.h"

typedef struct QfsPrivacy QfsPrivacy;

/* The result borrows `history`. */
QfsPrivacy *qfs_privacy_new(const CliHistory *history);
void qfs_privacy_free(QfsPrivacy *privacy);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsPrivacy, qfs_privacy_free)

/* Returns TRUE if `directory`, the current file or an entry of `node`, may admit users whom it kept
 * out when `entry` went to the trash. */
gboolean qfs_privacy_was_lifted(QfsPrivacy *privacy, const QfsDeleted *node,
                                const QfsRecord *directory, const QfsRecord *entry);
