/* syncfs.h - serves SYNCFS, the request behind syncfs(2) and sync(2).
 *
 * libfuse has no handler for it. FSYNCDIR of the root directory syncs the whole store, so the session
 * turns one request into the other.
 */
#pragma once

#include "fs/fuse/fs_private.h"

#define QFS_FUSE_SYNCFS 50 /* The opcode, which older kernel headers lack. */

/* Rewrites the SYNCFS request in the receive buffer `buf`. */
void qfs_syncfs_translate(struct fuse_buf *buf);
