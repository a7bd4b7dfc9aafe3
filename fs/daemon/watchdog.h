/* watchdog.h - aborts the FUSE connection of a mount whose daemon was killed.
 *
 * If the daemon is killed while it is asking the kernel to invalidate a name, one of its threads
 * may be waiting in the kernel for a directory lock. The process that holds the lock is in turn
 * waiting for the dead daemon. The blocked thread keeps /dev/fuse open, so the kernel never ends
 * the connection, and every process that uses the mount would hang and could not be killed.
 *
 * Writing to the connection's "abort" file on the fusectl file system breaks this deadlock. Root
 * can reach that file even if fusectl is not mounted. This module never accesses a path inside a
 * mount, so it cannot hang itself.
 *
 * Errors: without permission to open the fusectl files, these functions have no effect.
 */
#pragma once

#include "fs/daemon/inode_list.h"
#include "fs/daemon/own_mount.h"

#include <glib.h>
#include <sys/types.h>

/* The watchdog, a child process that waits for the thread that started it to end. When the
 * daemon exits for any reason, the watchdog releases the metrics port, empties the kernel's cache
 * (last_invalidation.h), aborts the FUSE connection, and exits. After an orderly unmount this has no
 * effect. The watchdog keeps no other files open. */
typedef struct {
  pid_t process; /* PID of the watchdog; 0 or negative if there is none. */
  /* Socket over which the daemon sends descriptors to the watchdog, or -1. */
  int channel;
  QfsInodeList *inodes; /* The daemon lists its inodes here. May be NULL. */
} QfsWatchdog;

/* Forks the watchdog. Call this from the main thread before other threads exist and before any
 * file of the store is open. A forked process inherits the memory mappings, and those would keep
 * a node's disk busy. */
QfsWatchdog qfs_watchdog_start(void);

/* Tells the watchdog which FUSE connection to abort and which socket to shut down when the
 * daemon exits. `listens_at` is the listening socket
 * of the metrics server, or -1. Returns FALSE on failure, typically for lack of
 * permission to open the connection's abort file. The watchdog has then exited. */
gboolean qfs_watchdog_watch(QfsWatchdog *watchdog, const QfsOwnMount *own, int listens_at);

/* Makes the watchdog act as if the daemon had exited, and waits for it. The watchdog has a descriptor of
 * /dev/fuse, so the connection does not end when the daemon closes its own. Does nothing before
 * qfs_watchdog_watch. */
void qfs_watchdog_finish(QfsWatchdog *watchdog);

/* Aborts the connection of every quorumfs mount whose daemon is dying, in case the watchdog was
 * killed too. The mount and umount commands call this before they access any mount point.
 * Without the necessary permissions it does nothing. */
void qfs_watchdog_abort_dead_mounts(void);

/* Before Linux 6.16, munmap(2) only queues the changed pages of a mapping, and an unmount discards
 * that queue. This function waits while the number of the connection's unanswered requests keeps
 * reaching new lows, so that a busy mount does not hold it up for long. It does nothing on later
 * kernels. */
void qfs_watchdog_await_queued_pages(guint minor);
