/* xattr_stored.h - the extended attributes that are stored in a file's record.
 *
 * The get, set and remove functions reply to the FUSE request, immediately or later, with the
 * result or an errno value. Any session thread may call them, without holding fs->lock.
 */
#pragma once

#include "fs/fuse/notify.h"
#include "fs/open_files/handle.h"
#include "storage/record/xattrs.h"

/* Serves GETXATTR, or LISTXATTR if `name` is NULL. `space` is the size of the caller's buffer; 0
 * asks only for the required size. */
void qfs_xattr_stored_get(fuse_req_t req, fuse_ino_t ino, const char *name, gsize space);
/* Serves SETXATTR. `flags` may contain XATTR_CREATE or XATTR_REPLACE. */
void qfs_xattr_stored_set(fuse_req_t req, fuse_ino_t ino, const char *name, const char *value,
                          gsize len, int flags);
/* Serves REMOVEXATTR. */
void qfs_xattr_stored_remove(fuse_req_t req, fuse_ino_t ino, const char *name);
/* These functions set the file's deadline from a duration such as "30s", or clear it. They reply
 * with EINVAL for a malformed duration, EACCES unless the caller may delete the file, EISDIR for a
 * directory, EMLINK for a file with hard links, and ENOENT for a file without a name. */
void qfs_xattr_stored_set_ttl(fuse_req_t req, fuse_ino_t ino, const char *value, gsize len,
                              int flags);
/* Like qfs_xattr_stored_set_ttl, for a point in time in the form of qfs_deadline_text. */
void qfs_xattr_stored_set_deadline(fuse_req_t req, fuse_ino_t ino, const char *value, gsize len,
                                   int flags);
void qfs_xattr_stored_remove_ttl(fuse_req_t req, fuse_ino_t ino);
/* Removes the file's capabilities before a WRITE that bypasses the page cache, because the kernel
 * does so only for cached writes. */
QfsFlow qfs_xattr_stored_drop_capability_locked(QfsCall *call);

/* Fetches the list of the call's inode if it is partial and the inode has a key. */
QfsFlow qfs_xattr_stored_fetch_first_locked(QfsCall *call);
