/* programs.h - protects files that run as programs on one host from the writes of other hosts.
 *
 * A host counts its running programs in memory, and announces each file with one etcd key that is
 * attached to its session. The kernel of that host refuses local writers itself.
 *
 * Invariants:
 * - A program starts only once it is announced.
 * - A commit that changes a file's content in place checks that no other host has announced
 *   the file. Renames, attribute changes and `quorumfs put` need no check, because they do not
 *   alter the data that a running program reads.
 * - A new session announces the programs again. Other hosts can write to the files between the
 *   end of the old session and the new announcement.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them blocks.
 */
#pragma once

#include "cluster/etcd/session/commit.h"

typedef struct {
  EtcdCommits *commits;
  GHashTable *files; /* Maps a file number to the state of its announcement. */
  gint64 full_us;    /* Time at which etcd last refused an announcement for lack of space. */
} EtcdPrograms;

/* These functions initialize an empty table, which borrows `commits`, and free its memory. */
void etcd_programs_init(EtcdPrograms *programs, EtcdCommits *commits);
void etcd_programs_clear(EtcdPrograms *programs);
/* Announces the files that this host runs, and deletes the announcements of files that it no longer
 * runs. */
void etcd_programs_step(EtcdPrograms *programs);

/* Adds `delta` (1 or -1) to the number of programs that run the file on this host. */
void etcd_programs_count(EtcdPrograms *programs, guint64 number, int delta);
/* Returns TRUE if this host's current session has announced the file, and its etcd lease cannot
 * have expired yet. */
gboolean etcd_programs_is_announced(const EtcdPrograms *programs, guint64 number);

/* Returns TRUE if the mirror (the host's copy of the keys) shows that another host runs the
 * file. */
gboolean etcd_programs_runs_elsewhere(const EtcdPrograms *programs, guint64 number);
/* Another host may have started the file so recently that the mirror does not show it yet. Adds a
 * condition to `txn` that makes it fail in that case. */
void etcd_programs_guard(const EtcdPrograms *programs, guint64 number, EtcdTxn *txn);
