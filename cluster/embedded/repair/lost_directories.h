/* lost_directories.h - recreates lost directories whose entries have survived.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Receives the result of qfs_lost_directories_search(). `all` is TRUE if each directory now exists or can
 * never be created, and FALSE if the search must be repeated. */
typedef void (*QfsOrphansDone)(QfsCoordinator *c, gboolean all, gpointer data);
/* Recreates in lost+found those directories in `children` that do not exist. `children` maps a
 * directory number to one QfsRecord in that directory, and is not used after the function
 * returns. `done` may be called before the function returns. */
void qfs_lost_directories_search(QfsCoordinator *c, GHashTable *children, QfsOrphansDone done,
                                 gpointer data);
/* Remembers the directories that contain the recovered `records` (QfsRecord), because a power
 * failure may have lost those directories. The records are borrowed. */
void qfs_lost_directories_note_recovered(QfsCoordinator *c, const GPtrArray *records);
/* If the store accepts writes, checks the directories that qfs_lost_directories_note_recovered has
 * remembered, and recreates those that are lost. */
void qfs_lost_directories_consider(QfsCoordinator *c);
