/* xattr_cache.h - bounds the memory that the extended attributes of inodes use.
 *
 * A list of attributes can take 128 KiB, and the kernel decides when an inode is freed. The daemon
 * therefore keeps only the "essential" attributes of every inode, which are those that it needs
 * without a request: the ACLs, the capabilities, the deadline and the missing ranges. A list from which
 * the others were dropped is "partial". It contains a marker, so that the state travels with the record. The kernel
 * limits each ACL to one page.
 *
 * Invariants
 * - The complete lists of inodes that have a key share QFS_XATTR_CACHE_BYTES. The list that
 *   was fetched or changed least recently becomes partial, and is fetched again when needed.
 * - A partial list is never stored. A call that rewrites the list completes it first
 *   (fs/ops/xattr_stored.h).
 * - The list of a detached inode (unlinked.h) cannot be fetched, so it is charged to the
 *   file's owner (user_memory.h). Beyond the owner's limit, the list cannot grow, and a file
 *   that becomes detached keeps only its essential attributes.
 * - What cannot be dropped from a file counts towards the limit of inode_lru.h.
 *
 * Threading: a function whose name ends in _locked requires fs->lock. The others are pure.
 */
#pragma once

#include "fs/inode/inode.h"

#define QFS_XATTR_CACHE_BYTES (8u << 20)
/* Up to this many bytes of attributes count as a part of the inode itself. */
#define QFS_XATTRS_SMALL_BYTES 512

/* Returns TRUE if attributes were dropped from `list`. */
gboolean qfs_xattrs_are_partial(GBytes *list);
/* Returns TRUE if a partial list still has the value of the attribute `name`, which may be NULL. */
gboolean qfs_xattr_is_essential(const char *name);
/* Returns a new reference to the attributes in `list`, without the marker of a partial list. */
GBytes *qfs_xattrs_without_marker(GBytes *list);
/* Replaces *record with a copy whose list is partial, unless that would save little. */
void qfs_record_trim_xattrs(QfsRecord **record);

/* Accounts for the inode's list after its record or its key has changed, and marks the list as
 * recently used. The records of other inodes may be replaced, and that of a detached `inode`. */
void qfs_xattr_cache_update_locked(QfsFs *fs, QfsInode *inode);
/* Ends the accounting for an inode that is about to be freed. */
void qfs_xattr_cache_remove_locked(QfsFs *fs, QfsInode *inode);
/* Completes the inode's partial list if `record` is the same version and has the whole list. */
void qfs_xattr_cache_complete_locked(QfsInode *inode, const QfsRecord *record);
/* Charges `list` in place of the list of a detached inode. Returns FALSE if it does not fit. */
gboolean qfs_xattr_cache_admits_locked(QfsInode *inode, GBytes *list);
