/* version_author.h - finds who has made a version of a path, which its file in the mount does not show.
 *
 * Threading: call these functions from the main thread only. They block on the mount.
 */
#pragma once

#include "fs/cli/history/timeline.h"

/* Returns the author of `version`, which qfs_timeline_find has found for `when`. `status` is the store's
 * status.json. Prints no error: the author is unknown if the version has gone meanwhile. */
QfsAuthor qfs_version_author(const CliHistory *history, json_t *status, QfsWhere where,
                             const char *when, const QfsVersion *version);
/* Likewise returns a new reference to the version's record, or NULL. */
QfsRecord *qfs_version_record(const CliHistory *history, json_t *status, QfsWhere where,
                              const char *when, const QfsVersion *version);
