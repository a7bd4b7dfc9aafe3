/* load.h - reads what the trash holds at and below a path. No other file of this folder makes a system call.
 *
 * Threading: call these functions from one thread. They block on the mount.
 */
#pragma once

#include "fs/cli/history/common/compare.h"
#include "fs/cli/history/common/history.h"
#include "fs/cli/history/trash/deleted.h"

/* Each value includes the previous ones. The last adds the directories without deletions. */
typedef enum { QFS_LOAD_PATH, QFS_LOAD_SIDECARS, QFS_LOAD_TREE, QFS_LOAD_DIRECTORIES } QfsLoad;

/* Loads the path `history` with its ancestors, and returns the node of that path. A tree takes time
 * proportional to its current and deleted files. On failure, prints an error and returns NULL. */
QfsDeleted *qfs_deleted_load(const CliHistory *history, QfsLoad extent);
/* Looks up an entry of `node`, or its current file if `entry` is NULL. */
CliFile qfs_deleted_find(const CliStore *store, const QfsDeleted *node, const QfsTrashRow *entry);
