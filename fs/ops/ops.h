/* ops.h - what fs.c and the handlers call in fs/ops. */
#pragma once

#include "fs/fuse/fs_private.h"

/* Each of these functions adds the handlers from one file in fs/ops to the FUSE operation table. */
void qfs_ops_open_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_read_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_write_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_copy_range_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_fsync_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_fallocate_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_namespace_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_link_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_readdir_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_lookup_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_getattr_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_setattr_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_readlink_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_xattr_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_flush_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_killed_writer_init(struct fuse_lowlevel_ops *ops);

/* The listener must call this for every request, in the order of reading (fs/ops/killed_writer.c). */
void qfs_killed_writer_note_arrival(QfsFs *fs, const struct fuse_in_header *header);

/* Frees the directory handles that are still open after the unmount (fs/ops/readdir.c). */
void qfs_dir_handles_free(QfsFs *fs);

/* Reports that `key` was changed by something other than a request of this mount, and that the name
 * may belong to another file now. The notification threads asynchronously drop the key's directory
 * entry, attributes and data from the kernel's caches. Any thread may call this function. */
void qfs_fs_key_changed(const char *key, gpointer fs);
