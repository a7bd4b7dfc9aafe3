/* notify.h - telling the kernel to forget, from threads of their own.
 *
 * Invariants
 *   N1. Three threads. `pages` drops cached pages: that waits for locked pages, thus for READs and
 *       cached WRITEs under way. `names` drops directory entries and attributes: that waits for
 *       directory locks, thus for any name operation, which may in turn wait for a file's
 *       writer. `polls` wakes who polls a control file: that waits for nothing.
 *   N2. Only those who lock no page wait for `pages`: WRITEs past the page cache, LSEEK, and who
 *       tells a size (GETATTR, LOOKUP, CREATE of what exists: fs/file/page_cache.h). Only the answer of rpc,
 *       which holds no kernel lock, waits for both. No READ, cached WRITE, truncation, or change of
 *       a name waits for either: no cycle. On a shared store path walks wait for `names`, for a
 *       limited time: fs/multihost/validity.h K4.
 *
 * Threading: any thread, fs->lock may be held.
 */
#pragma once

#include "fs/fuse/fs_private.h"

G_BEGIN_DECLS

typedef void (*QfsNotifyThen)(gpointer data);

QfsNotify *qfs_notify_new(QfsFs *fs);
/* From now on nothing is sent; `then` callbacks run at once. */
void qfs_notify_quiesce(QfsNotify *notify);
gboolean qfs_notify_is_idle(QfsNotify *notify);
void qfs_notify_free(QfsNotify *notify);

/* Drops the cached pages of `ino`, then calls `then` (may be NULL). */
void qfs_notify_pages(QfsNotify *notify, fuse_ino_t ino, QfsNotifyThen then, gpointer data);
/* As qfs_notify_pages, but only the pages that these bytes are in. */
void qfs_notify_range(QfsNotify *notify, fuse_ino_t ino, guint64 offset, gsize size);
/* Drops the cached attributes. */
void qfs_notify_attr(QfsNotify *notify, fuse_ino_t ino);
/* At once: the kernel keeps no attributes of `ino`, nor any of an answer to GETATTR that is on its
 * way, which is good for who asked. It waits for no request and no lock of a file. */
void qfs_notify_void_attr(QfsNotify *notify, fuse_ino_t ino);
/* The same of its size and times. The kernel keeps what it checks permissions with, if it can. */
void qfs_notify_void_size(QfsNotify *notify, fuse_ino_t ino);
/* Puts a byte into the page cache; the kernel's size grows to include it. It waits for that page:
 * only for a `then` of qfs_notify_pages. */
void qfs_notify_store(QfsNotify *notify, fuse_ino_t ino, guint64 offset, guint8 byte);
/* Drops the entry (also a negative one). gentle: it is looked up again, but a directory stays
 * attached. */
void qfs_notify_entry(QfsNotify *notify, fuse_ino_t dir, const char *name, gboolean gentle);
/* Was that asked for, and has it not ended yet? */
gboolean qfs_notify_is_dropping_entry(QfsNotify *notify, fuse_ino_t dir, const char *name);
/* A file that somebody polls has become readable; takes the handle over. A thread of its own: it
 * waits for no lock. */
void qfs_notify_poll(QfsNotify *notify, struct fuse_pollhandle *ph);
/* Calls `then` when the entries and attributes asked for so far were dropped. */
void qfs_notify_after_names(QfsNotify *notify, QfsNotifyThen then, gpointer data);
/* Calls `then` when everything asked for so far was sent. */
void qfs_notify_fence(QfsNotify *notify, QfsNotifyThen then, gpointer data);

G_END_DECLS
