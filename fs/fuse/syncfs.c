/* syncfs.c - turns SYNCFS into FSYNCDIR. See syncfs.h. */
#include "fs/fuse/syncfs.h"

#include <linux/fuse.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#define NO_INODE 0 /* An FSYNCDIR of this node ID succeeds at once. */

void qfs_syncfs_translate(struct fuse_buf *buf) {
  struct fuse_in_header *header = buf->mem;
  /* A stopping daemon calls syncfs(2) only to fetch changed pages (fs/open_files/write_back.c). It syncs
   * the store when it closes it, and an outage must not make it report lost pages if there are none. */
  const gboolean is_own = tgkill(getpid(), (pid_t)header->pid, 0) == 0;
  header->opcode = FUSE_FSYNCDIR;
  header->nodeid = is_own ? NO_INODE : FUSE_ROOT_ID;
  buf->size = header->len = sizeof *header + sizeof(struct fuse_fsync_in);
  memset(header + 1, 0, sizeof(struct fuse_fsync_in));
}
