/* relocate.h - where the file of an inode is now, when other hosts rename, link and remove it, too.
 *
 * On a shared store an inode stands for a file's number. Its key is only where the file was seen
 * last. Answers and the listener report moves in any order (cluster/multihost.h S2), so timestamps
 * decide which one is the last.
 *
 * Invariants
 *   V1. Of the inodes with a key at most one has a given number: the one in fs->by_file.
 *   V2. An inode whose name another file took keeps its key, but is not `named`. A request that
 *       does not find its file there follows it (retry.h).
 *   V3. So does a removed file. It has its `last` version, whole and pinned, until it goes on at
 *       "/orphan/NUMBER". A removed directory has no key.
 *   V4. A move is remembered while an older request is under way, whose answer may make an inode.
 *
 * Threading: fs->lock held.
 */
#pragma once

#include "fs/inode/inode.h"

G_BEGIN_DECLS

/* V1; NULL: none. Not referenced. */
QfsInode *qfs_moves_inode_locked(const QfsFs *fs, guint64 number);
/* `inode` stands for this number from now on; it is about to be freed. */
void qfs_moves_register_locked(QfsFs *fs, QfsInode *inode, guint64 number);
void qfs_moves_unregister_locked(QfsFs *fs, QfsInode *inode);

/* An answer that was asked for at `generation` shows the inode's file as `record`. */
void qfs_moves_seen_locked(QfsFs *fs, QfsInode *inode, const QfsRecord *record, guint64 generation);
/* The file has moved to record->key. If it `is_removed`, `record` is its last version, whole. */
void qfs_moves_note_locked(QfsFs *fs, const QfsRecord *record, gboolean is_removed);
/* The same of whatever a successful request of this host has moved. */
void qfs_moves_note_answer_locked(QfsFs *fs, const QfsRequest *request);
/* V3: this host keeps the file at `key` now. */
void qfs_moves_kept_locked(QfsFs *fs, QfsInode *inode, const char *key);
char *qfs_moves_orphan_key(const QfsInode *inode); /* newly allocated */

/* V4: applies the moves since `generation` again; forgets those up to `generation`. */
void qfs_moves_replay_locked(QfsFs *fs, guint64 generation);
void qfs_moves_forget_locked(QfsFs *fs, guint64 generation);

G_END_DECLS
