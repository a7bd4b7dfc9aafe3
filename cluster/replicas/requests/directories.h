/* directories.h - directories by their numbers: where they are, and who may make or remove
 * something there.
 *
 * What is in a directory has its number in the key, so that renaming it changes one record. Whoever
 * has such a key finds the directory's own record here.
 *
 * Invariants
 *   D1. While something is being made in a directory it is not removed, and the other way round:
 *       the later one waits.
 *   D2. One directory at a time is moved to another parent: two at a time could end in each other.
 */
#pragma once

#include "cluster/replicas/replication/key_state.h"

G_BEGIN_DECLS

void qfs_directories_init(QfsCoordinator *c);
void qfs_directories_clear(QfsCoordinator *c);

/* The directory's newest acknowledged record; NULL with QFS_OK: there is none of this number, or it
 * is the root, which has none before somebody changed it. Called once, perhaps at once. */
void qfs_directory_fetch(QfsCoordinator *c, guint64 number, QfsFetchDone done, gpointer data);
/* The same of any file, which has other records at its names if these are several. */
void qfs_numbered_fetch(QfsCoordinator *c, guint64 number, QfsFetchDone done, gpointer data);
/* This version of a directory is the newest one: it is looked for there next time. */
void qfs_directory_note(QfsCoordinator *c, const QfsRecord *record);

/* What people call the key, newly allocated: its path, as far as directories are remembered; of
 * others the number. */
char *qfs_key_path(const QfsCoordinator *c, const char *key);
/* The same after looking for the directories. `path` is borrowed. Called once, perhaps at once. */
typedef void (*QfsPathDone)(QfsCoordinator *c, const char *path, gpointer data);
void qfs_key_find_path(QfsCoordinator *c, const char *key, QfsPathDone done, gpointer data);

/* What one transaction holds, until qfs_claims_end. Zeroed: nothing. */
typedef struct {
  guint64 creating_in, removing; /* numbers of directories; 0: none */
} QfsClaims;

/* D1, D2. FALSE: others have to end first; ask again. */
gboolean qfs_claim_creating(QfsCoordinator *c, QfsClaims *claims, guint64 number);
gboolean qfs_claim_removing(QfsCoordinator *c, QfsClaims *claims, guint64 number);
gboolean qfs_claim_moving(QfsCoordinator *c, QfsClaims *claims);
void qfs_claims_end(QfsCoordinator *c, QfsClaims *claims);

G_END_DECLS
