/* read_only.c - the FUSE handlers of a read-only daemon. See read_only.h. */
#include "fs/fuse/read_only.h"

#include <errno.h>
#include <fcntl.h>

/* The handler that was replaced. It is the same for every mount. */
static void (*open_file)(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);

/* WRITE, FALLOCATE and COPY_FILE_RANGE need a descriptor that this function refuses. */
static void open_for_reading(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi) {
  if ((fi->flags & O_ACCMODE) != O_RDONLY || (fi->flags & O_TRUNC) != 0)
    fuse_reply_err(req, EROFS);
  else
    open_file(req, ino, fi);
}

#define REFUSE(operation, ...)                                                                     \
  static void refuse_##operation(fuse_req_t req, __VA_ARGS__) {                                    \
    fuse_reply_err(req, EROFS);                                                                    \
  }

REFUSE(create, fuse_ino_t dir, const char *name, mode_t mode, struct fuse_file_info *fi)
REFUSE(mknod, fuse_ino_t dir, const char *name, mode_t mode, dev_t device)
REFUSE(mkdir, fuse_ino_t dir, const char *name, mode_t mode)
REFUSE(symlink, const char *target, fuse_ino_t dir, const char *name)
REFUSE(link, fuse_ino_t ino, fuse_ino_t dir, const char *name)
REFUSE(rename, fuse_ino_t dir, const char *name, fuse_ino_t to, const char *to_name, unsigned flags)
REFUSE(removal, fuse_ino_t ino, const char *name)
REFUSE(setattr, fuse_ino_t ino, struct stat *st, int mask, struct fuse_file_info *fi)
REFUSE(setxattr, fuse_ino_t ino, const char *name, const char *value, size_t size, int flags)

void qfs_ops_make_read_only(struct fuse_lowlevel_ops *ops) {
  open_file = ops->open;
  ops->open = open_for_reading;
  ops->create = refuse_create;
  ops->mknod = refuse_mknod;
  ops->mkdir = refuse_mkdir;
  ops->symlink = refuse_symlink;
  ops->link = refuse_link;
  ops->rename = refuse_rename;
  ops->unlink = ops->rmdir = ops->removexattr = refuse_removal;
  ops->setattr = refuse_setattr;
  ops->setxattr = refuse_setxattr;
}
