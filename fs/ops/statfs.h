/* statfs.h - the free space of a store. Any thread may call these functions. They do not block. */
#pragma once

#include "fs/fuse/fs_private.h"

/* The FUSE operation statfs. */
void qfs_op_statfs(fuse_req_t req, fuse_ino_t ino);

/* Returns FALSE if `bytes` more bytes of data cannot fit, even once the space of removed files is free again. */
gboolean qfs_fs_may_fit(QfsFs *fs, guint64 bytes);
