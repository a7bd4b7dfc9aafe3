/* renames.h - the passes of plan.c that recognize a file by its identity, in the order in which they run.
 * They revise the actions that a comparison by path has found. */
#pragma once

#include "fs/cli/history/rollback/rollback.h"

/* Links the names of a file to one that is unchanged. If there is none, they all share a new copy. */
void qfs_rollback_plan_hard_links(const GPtrArray *actions);
/* Sets the rename_out of each action that would discard a file or directory which belongs at another path. */
void qfs_rollback_find_renames(const GPtrArray *actions);
/* Chooses the outermost directories that can be renamed. Maps their old paths to their present ones in
 * `renamed`, and adds the latter to the set `vacated`. Returns TRUE if there are any. */
gboolean qfs_rollback_find_renamed_directories(const QfsRollback *rollback, GHashTable *renamed,
                                               GHashTable *vacated);
/* Turns the copies of each file into renames, if that restores all its names. */
void qfs_rollback_plan_renames(const QfsRollback *rollback);
