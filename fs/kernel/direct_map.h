/* direct_map.h - lets the kernel map files MAP_SHARED that are read past its page cache. */
#pragma once

#include "fs/kernel/fs_private.h"

G_BEGIN_DECLS

/* What to ask for in INIT; 0: this libfuse, before 3.17, has no word for it, and
 * qfs_direct_map_allow does it. */
#ifdef FUSE_CAP_DIRECT_IO_ALLOW_MMAP
#define QFS_CAP_DIRECT_MAP FUSE_CAP_DIRECT_IO_ALLOW_MMAP
#else
#define QFS_CAP_DIRECT_MAP 0
#endif

/* After fuse_session_mount, before the first request is taken. FALSE with errno: libfuse refused.
 * Kernels before 6.6 do not know it, and go on answering ENODEV. */
gboolean qfs_direct_map_allow(struct fuse_session *se);

G_END_DECLS
