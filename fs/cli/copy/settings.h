/* settings.h - passes the settings of the source of `copy` on to its target.
 *
 * A setting in the target's mount options always wins.
 *
 * Errors: functions return an exit status and print their own error messages.
 *
 * Threading: call these functions from the main thread.
 */
#pragma once

#include "fs/cli/copy/endpoint.h"

/* If the copy is going to create `target` as a new store, makes it inherit the settings of the mounted `source`.
 * Call this before mounting `target`. */
void copy_settings_inherit(CopyEndpoint *target, const CopyEndpoint *source);

/* These two are for a move, whose target may be an earlier copy. Both stores must be mounted. */

/* Raises the target's limits on space to those of the source, so that the copy fits. */
int copy_settings_make_room(const CopyEndpoint *target, const CopyEndpoint *source);
/* Gives the target all the source's settings. That may discard history, so the copy must have succeeded.
 * `shares_etcd` says that other programs may use the target's etcd, whose compaction then stays as it is. */
int copy_settings_hand_over(const CopyEndpoint *target, const CopyEndpoint *source,
                            gboolean shares_etcd);
