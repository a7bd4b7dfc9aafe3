/* routing.c - dispatches each FUSE request by its inode number, either to the handlers for
 * snapshots or to the handlers for live files. */
#include "fs/history/history_private.h"

#include <errno.h>

static struct fuse_lowlevel_ops history_ops;

static const struct fuse_lowlevel_ops *live_ops(fuse_req_t req) {
  return &((const QfsFs *)fuse_req_userdata(req))->history->live_ops;
}

/* Defines route_OPERATION, the dispatcher of one FUSE operation. If the request is for a snapshot inode and
 * snapshots have no handler for the operation, the reply is `error`. */
#define ROUTE(operation, inos, error, parameters, ...)                                             \
  static void route_##operation parameters {                                                       \
    if (!qfs_is_history_ino(inos))                                                                 \
      live_ops(req)->operation(req, __VA_ARGS__);                                                  \
    else if (history_ops.operation != NULL)                                                        \
      history_ops.operation(req, __VA_ARGS__);                                                     \
    else                                                                                           \
      fuse_reply_err(req, error);                                                                  \
  }

typedef struct fuse_file_info *Info;
typedef fuse_ino_t Ino;
typedef fuse_req_t Req;
typedef const char *Text;

/* clang-format off */
ROUTE(lookup, dir, 0, (Req req, Ino dir, Text name), dir, name)
ROUTE(getattr, ino, 0, (Req req, Ino ino, Info fi), ino, fi)
ROUTE(readlink, ino, 0, (Req req, Ino ino), ino)
ROUTE(open, ino, 0, (Req req, Ino ino, Info fi), ino, fi)
ROUTE(read, ino, 0, (Req req, Ino ino, size_t size, off_t at, Info fi), ino, size, at, fi)
ROUTE(lseek, ino, 0, (Req req, Ino ino, off_t at, int whence, Info fi), ino, at, whence, fi)
ROUTE(release, ino, 0, (Req req, Ino ino, Info fi), ino, fi)
ROUTE(poll, ino, 0, (Req req, Ino ino, Info fi, struct fuse_pollhandle *ph), ino, fi, ph)
ROUTE(opendir, ino, 0, (Req req, Ino ino, Info fi), ino, fi)
ROUTE(readdir, ino, 0, (Req req, Ino ino, size_t size, off_t at, Info fi), ino, size, at, fi)
ROUTE(readdirplus, ino, 0, (Req req, Ino ino, size_t size, off_t at, Info fi), ino, size, at, fi)
ROUTE(releasedir, ino, 0, (Req req, Ino ino, Info fi), ino, fi)
ROUTE(getxattr, ino, 0, (Req req, Ino ino, Text name, size_t size), ino, name, size)
ROUTE(listxattr, ino, 0, (Req req, Ino ino, size_t size), ino, size)
ROUTE(mkdir, dir, 0, (Req req, Ino dir, Text name, mode_t mode), dir, name, mode)
ROUTE(rmdir, dir, 0, (Req req, Ino dir, Text name), dir, name)
ROUTE(fsync, ino, 0, (Req req, Ino ino, int data, Info fi), ino, data, fi)
ROUTE(fsyncdir, ino, 0, (Req req, Ino ino, int data, Info fi), ino, data, fi)
ROUTE(flush, ino, 0, (Req req, Ino ino, Info fi), ino, fi)
ROUTE(getlk, ino, ENOLCK, (Req req, Ino ino, Info fi, struct flock *lock), ino, fi, lock)
ROUTE(setlk, ino, ENOLCK, (Req req, Ino ino, Info fi, struct flock *lock, int waits),
      ino, fi, lock, waits)
ROUTE(flock, ino, ENOLCK, (Req req, Ino ino, Info fi, int operation), ino, fi, operation)
ROUTE(ioctl, ino, ENOTTY,
      (Req req, Ino ino, unsigned command, void *argument, Info fi, unsigned flags, const void *in,
       size_t in_size, size_t out_size),
      ino, command, argument, fi, flags, in, in_size, out_size)
ROUTE(setattr, ino, EROFS, (Req req, Ino ino, struct stat *st, int mask, Info fi),
      ino, st, mask, fi)
ROUTE(setxattr, ino, EROFS, (Req req, Ino ino, Text name, Text value, size_t size, int flags),
      ino, name, value, size, flags)
ROUTE(removexattr, ino, EROFS, (Req req, Ino ino, Text name), ino, name)
ROUTE(create, dir, EROFS, (Req req, Ino dir, Text name, mode_t mode, Info fi), dir, name, mode, fi)
ROUTE(mknod, dir, EROFS, (Req req, Ino dir, Text name, mode_t mode, dev_t device),
      dir, name, mode, device)
ROUTE(symlink, dir, EROFS, (Req req, Text target, Ino dir, Text name), target, dir, name)
ROUTE(unlink, dir, EROFS, (Req req, Ino dir, Text name), dir, name)
ROUTE(rename, dir | to, EROFS, (Req req, Ino dir, Text name, Ino to, Text to_name, unsigned flags),
      dir, name, to, to_name, flags)
/* Linking a snapshot file into the live tree fails with EXDEV, as between two file systems, so
 * that programs fall back to copying. */
ROUTE(link, ino | dir, qfs_is_history_ino(dir) ? EROFS : EXDEV, (Req req, Ino ino, Ino dir, Text name),
      ino, dir, name)
/* EOPNOTSUPP makes the kernel copy a snapshot file with READ and WRITE. */
ROUTE(copy_file_range, ino, EOPNOTSUPP,
      (Req req, Ino ino, off_t at, Info fi, Ino to, off_t to_at, Info to_fi, size_t size, int flags),
      ino, at, fi, to, to_at, to_fi, size, flags)
/* clang-format on */

static void route_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets) {
  size_t n_live = 0;
  for (size_t i = 0; i < count; i++)
    if (qfs_is_history_ino(forgets[i].ino))
      history_forget(fuse_req_userdata(req), forgets[i].ino, forgets[i].nlookup);
    else
      forgets[n_live++] = forgets[i];
  live_ops(req)->forget_multi(req, n_live, forgets);
}

static void route_forget(fuse_req_t req, fuse_ino_t ino, uint64_t nlookup) {
  struct fuse_forget_data forget = {.ino = ino, .nlookup = nlookup};
  route_forget_multi(req, 1, &forget);
}

/* WRITE and FALLOCATE need no dispatcher, because a file in a snapshot is never open for
 * writing. */
void qfs_history_route(QfsFs *fs, struct fuse_lowlevel_ops *ops) {
  static gsize once;
  if (g_once_init_enter(&once)) {
    history_ops = (struct fuse_lowlevel_ops){
        .getattr = history_op_getattr, .mkdir = history_op_mkdir, .rmdir = history_op_rmdir};
    history_files_init(&history_ops);
    history_listing_init(&history_ops);
    g_once_init_leave(&once, 1);
  }
  fs->history->live_ops = *ops;
  ops->lookup = route_lookup;
  ops->getattr = route_getattr;
  ops->readlink = route_readlink;
  ops->forget = route_forget;
  ops->forget_multi = route_forget_multi;
  ops->open = route_open;
  ops->read = route_read;
  ops->lseek = route_lseek;
  ops->release = route_release;
  ops->poll = route_poll;
  ops->fsync = route_fsync;
  ops->ioctl = route_ioctl;
  ops->opendir = route_opendir;
  ops->readdir = route_readdir;
  ops->readdirplus = route_readdirplus;
  ops->releasedir = route_releasedir;
  ops->fsyncdir = route_fsyncdir;
  ops->getxattr = route_getxattr;
  ops->listxattr = route_listxattr;
  ops->setxattr = route_setxattr;
  ops->removexattr = route_removexattr;
  ops->setattr = route_setattr;
  ops->mkdir = route_mkdir;
  ops->rmdir = route_rmdir;
  ops->create = route_create;
  ops->mknod = route_mknod;
  ops->symlink = route_symlink;
  ops->unlink = route_unlink;
  ops->rename = route_rename;
  ops->link = route_link;
  ops->copy_file_range = route_copy_file_range;
  /* Only a store that several hosts share keeps locks, which a FLUSH releases. */
  if (fs->sharing->forwards_locks) {
    ops->flush = route_flush;
    ops->getlk = route_getlk;
    ops->setlk = route_setlk;
    ops->flock = route_flock;
  }
}
