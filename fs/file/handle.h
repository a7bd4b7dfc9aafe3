/* handle.h - open files: deferred creation and truncation, and the versions that readers pin.
 *
 * An open that creates or truncates a file can defer that change, so that other processes never
 * see the file empty before its first write. To "publish" the change is to store it in the
 * engine. readers_and_truncation.h describes how opens wait for each other.
 *
 * Invariants
 *   H1. A handle that created its file, or opened it with O_TRUNC, has a deferred change
 *       (`publish_pending`) until that change is published. It is published by the handle's
 *       first WRITE, by another handle's WRITE (which then replaces the value, since the
 *       truncation came first), by an operation on the data (truncate, fallocate, fsync of this
 *       handle), or by RELEASE. A deferred creation is also published by any operation that
 *       needs the file to exist: a change of attributes or names, an O_RDWR open, or an fsync
 *       of the directory. Those operations leave a truncation deferred, so that a chmod never
 *       exposes an empty file. A newer version from another source (rpc), or a failed first
 *       WRITE, cancels the deferred change.
 *   H2. The next WRITE of a `replacing` handle replaces the whole value, and later WRITEs
 *       modify it in place. If several handles replace a file concurrently, the first WRITE of
 *       each replaces the value, so the result comes from one of them. However, a handle never
 *       undoes an in-place change (append, write, truncate, fallocate) that was made after its
 *       truncation was published; it then writes in place too. After its truncation was
 *       published, a handle also writes in place if it appends or starts at a nonzero offset.
 *   H3. Only read(2) on a `pinned` handle sees the pinned version. A page fill (a READ without
 *       a lock owner, for mmap or the page cache) always gets the newest version, so an old
 *       version is never deliberately put into the page cache. The handle's first read(2) pins
 *       the version that a new open would get at that time, and each later pass from offset 0
 *       pins the newest version. The pin ends when the sequential pass reaches the end of the
 *       file, reads at another offset, or pauses for QFS_PIN_US. Until then, the reader sees
 *       in-place changes (such as an append) to the value that it has pinned. If the whole value is
 *       replaced, the reader keeps the old value.
 *   H4. The kernel sends RELEASE after close(2) has returned. Any change that arrives after
 *       that RELEASE, to any file, waits until the closed handle's deferred change has been
 *       published.
 *
 * Threading: fs->lock protects all fields that are not constant. Functions whose names end in
 * _locked or _unlock are called with it held.
 *
 * Errors: a failed publication is reported to the call that needed it, or logged if there is
 * none.
 */
#pragma once

#include "fs/fuse/request.h"

G_BEGIN_DECLS

typedef enum {
  QFS_HANDLE_READER,
  QFS_HANDLE_WRITER,
  QFS_HANDLE_BOTH,
  QFS_HANDLE_CONTROL
} QfsHandleKind;

struct QfsHandle {
  QfsInode *inode;    /* The open file's inode, to which the handle holds a reference. */
  QfsHandleKind kind; /* The access mode; constant. */
  int flags;          /* The flags passed to open(2); constant. */
  pid_t thread;       /* The thread that opened the handle or last wrote to it, or 0 if unknown. */
  gboolean cached;    /* TRUE if reads and writes go through the page cache; constant. */
  gboolean truncates; /* TRUE for a write-only handle opened with O_TRUNC; constant. */
  /* TRUE from an open with O_RDWR and O_TRUNC until the handle's first use. During that time the
   * kernel may still reset its cached size to 0. */
  gboolean is_opening;
  /* TRUE if the handle's original inode lost its name and the handle was redirected to the inode
   * that has the name now. The kernel still associates the handle with the original inode
   * (fs/inode/unlinked.h). */
  gboolean follows;
  QfsControlFile *control; /* The open control file, which the handle owns; constant. */
  guint refs;              /* Number of references from the kernel and from calls. */
  GList link;              /* Link in inode->handles until the handle is closed. */

  gboolean
      /* TRUE while the handle's creation or truncation of the file is deferred and not stored
       * yet. */
      publish_pending;
  /* Wall-clock time of the open with O_TRUNC, or 0. It is reported as the file's mtime until
   * something is written. */
  gint64 emptied_ns;
  /* TRUE if root opened the file, so that truncation preserves the set-id bits. */
  gboolean keeps_setid;
  gboolean replacing;   /* TRUE if the next WRITE replaces the whole value. */
  gboolean first_write; /* TRUE while the WRITE that replaces the value is in progress. */
  /* Timestamp of the file's newest version when this handle submitted the WRITE that replaces
   * the whole value, or 0 if there was no version. */
  guint64 base;
  /* Timestamp of the version that this handle produced by replacing the whole value, or 0 if it
   * has not done so yet. */
  guint64 replace_timestamp;
  /* TRUE if the handle's last attempt to replace the whole value failed, so that the old value
   * remains. */
  gboolean failed;
  gboolean closed; /* TRUE once the handle's RELEASE has been read from the kernel. */
  /* TRUE if the handle's RELEASE has blocked the inode until the deferred creation or truncation
   * is stored. */
  gboolean announced;
  guint64 closing;    /* Sequence number of the handle in fs->closings. */
  GList closing_link; /* Link in fs->closings. */
  /* On a multi-host store: number of close(2) calls on the descriptor and its duplicates. */
  guint flushes;
  /* Number of the file that is announced to other hosts as a running program for this handle, or
   * 0 (fs/multihost/programs.h). */
  guint64 program;
  gint64 opened_us; /* Monotonic time of the open; constant. */

  /* State that decides whether other opens wait for this handle (readers_and_truncation.h). */
  /* TRUE if the handle is considered long-lived, so that opens no longer wait for it. */
  gboolean long_lived;
  gboolean paused; /* TRUE if opens do not wait for this handle until it becomes active again. */
  guint64 writes;  /* Number of WRITE requests received for this handle. */
  /* Monotonic time of the handle's open, or of its latest WRITE or READ. Reads of a version that
   * the handle has pinned do not count. */
  gint64 active_us;
  /* Time at which the handle's thread was first seen asleep after active_us, or 0. */
  gint64 slept_us;
  /* CPU time of the handle's thread when it was first sampled after active_us, or 0. */
  guint64 ran_ns;
  /* The complete version that this handle's first WRITE replaced, or NULL if none is known. New
   * readers get this version while the handle is still writing. Its chunks are protected from
   * garbage collection. */
  QfsRecord *replaced_version;
  gint64 replaced_us;   /* Monotonic time at which this handle's WRITE replaced the whole value. */
  GList replacing_link; /* Link in fs->replacing_handles. */

  /* For an O_TRUNC writer: the inode's count of page cache fills at the time of the open
   * (page_cache.h). */
  guint64 fills_at_open;

  gboolean pinned; /* TRUE if read(2) on this handle returns the version in `pin`. */
  /* The version of the file that this handle keeps reading even if the file is replaced. If
   * `pinned` is set, NULL stands for an empty file. */
  QfsRecord *pin;
  /* TRUE if the value was changed in place after `pin`. The next read(2) then pins the newest
   * version, unless the value has been replaced by then. */
  gboolean pin_is_behind;
  gint64 pin_until_us;
  guint64 next_offset; /* Offset at which a sequential read continues. */
  gboolean has_read;   /* TRUE once a read(2) on this handle has completed. */

  /* For O_DIRECT: the version that the last read at offset 0 used (fs/ops/read_version.h). */
  QfsRecord *seen;
  gboolean seen_other_version; /* TRUE if a later read used a version other than `seen`. */
};

/* Returns the handle of an open file without adding a reference. */
static inline QfsHandle *qfs_handle_of(const struct fuse_file_info *fi) {
  return (QfsHandle *)(gsize)fi->fh;
}

/* Creates a handle and adds it to inode->handles. qfs_handle_close releases the initial
 * reference. */
QfsHandle *qfs_handle_new_locked(QfsFs *fs, QfsInode *inode, QfsHandleKind kind, int flags);
QfsHandle *qfs_handle_ref_locked(QfsHandle *handle);
void qfs_handle_unref_locked(QfsFs *fs, QfsHandle *handle);
/* Closes a handle that the kernel has released, and starts storing its deferred creation or
 * truncation. Pass aborted = TRUE if the kernel never received the handle; the creation or
 * truncation is then discarded. Takes fs->lock. */
void qfs_handle_close(QfsFs *fs, QfsHandle *handle, gboolean aborted);

/* Records that the RELEASE for handle `fh` has been read from the kernel. If the handle has a
 * deferred creation or truncation, later requests wait until it is stored. The session calls
 * this before it reads the next request. */
void qfs_handle_announce_release(QfsFs *fs, guint64 fh);
/* Records that a WRITE for handle `fh` has been read from the kernel. */
void qfs_handle_announce_write(QfsFs *fs, guint64 fh);
/* Records that a GETATTR or GETXATTR from `thread` for the file `ino` has been read from the
 * kernel, so that the thread's handles on that file are not mistaken for idle ones. */
void qfs_handle_announce_query(QfsFs *fs, fuse_ino_t ino, pid_t thread);

/* Sets whether the handle has a deferred creation or truncation, and updates the mount's count
 * of such handles. */
void qfs_handle_set_publish_pending_locked(QfsFs *fs, QfsHandle *handle, gboolean publish_pending);
/* Returns TRUE if a handle of the inode has a deferred creation or truncation that has not
 * failed. */
gboolean qfs_inode_publish_pending_locked(const QfsInode *inode);
/* Clears the deferred creation or truncation of every handle of the inode. */
void qfs_inode_clear_publish_pending_locked(QfsFs *fs, QfsInode *inode);

/* Ends the handle's pin, which kept one version of the file readable, and adds that version to
 * `pins`. Pass the returned list to qfs_fs_drop_pins after releasing fs->lock. */
GSList *qfs_handle_unpin_locked(QfsHandle *handle, GSList *pins);
/* Returns TRUE if the handle is pinned to a version of the file's current value, which means
 * that the value has at most been changed in place since that version. */
gboolean qfs_handle_pins_current_value_locked(const QfsHandle *handle);
/* Called after an in-place change. Makes the change visible to the readers that are pinned to the
 * file's current value. Readers that are pinned to a replaced value are not affected. `continues`
 * is TRUE if the change is a further write by a handle that has replaced the whole value and is
 * still writing the new one. If it is FALSE, new readers are no longer given the previous value,
 * even if the new one is only partly written. Returns `pins` with the released versions added; pass
 * the list to qfs_fs_drop_pins after releasing fs->lock. */
GSList *qfs_inode_renew_pins_locked(QfsFs *fs, QfsInode *inode, gboolean continues, GSList *pins);
/* Pins `record` (which may be NULL) for the call, so that its chunks are not garbage-collected,
 * and releases the call's previous pin. Returns FALSE, with fs->lock still held, if the engine's
 * pins need no update. Otherwise releases the lock, updates the engine's pins, runs the call
 * again and returns TRUE. */
gboolean qfs_call_pin_first_unlock(QfsCall *call, QfsRecord *record);
/* Unpins each record in `pins`, which allows its chunks to be garbage-collected. Also releases
 * the records and frees the list. */
void qfs_fs_drop_pins(QfsFs *fs, GSList *pins);

/* Cleans up an inode that has no handles and no changes in progress. Call this after a request
 * on the inode has completed or the kernel has forgotten the inode. A new file that was never
 * stored is abandoned. For an unlinked file that the kernel has forgotten, returns the file's
 * hidden key, to be passed to qfs_handle_remove_orphan. Otherwise returns NULL. */
char *qfs_inode_abandoned_locked(QfsFs *fs, QfsInode *inode);
/* Asynchronously removes the hidden key of an unlinked file that is no longer open. Takes
 * ownership of `key`, and does nothing if it is NULL. */
void qfs_handle_remove_orphan(QfsFs *fs, char *key);

/* Adds flags and attributes to the request `write` so that it creates the file of `inode`, which
 * so far exists only in memory. */
void qfs_creation_describe_locked(const QfsFs *fs, const QfsInode *inode, QfsRequest *write);
/* Starts a timer that stores newly created files as empty files if they receive no write for
 * QFS_CREATION_US. Lock files are a typical case. */
void qfs_creation_publish_later_locked(QfsFs *fs);

/* Starts an operation that changes or syncs something. The call first waits until the deferred
 * creations and truncations of all previously closed handles have been stored, and then `start`
 * is invoked. The caller must not hold fs->lock. */
void qfs_call_start_change(QfsCall *call, QfsCallRun start);

typedef enum { QFS_PUBLISH_NOTHING, QFS_PUBLISH_CREATION, QFS_PUBLISH_ALL } QfsPublish;

/* Prepares `inode` (which may be NULL) for an operation that looks it up or changes it. The call
 * first waits for any exclusive operation on the inode. It then waits while the inode's deferred
 * changes are stored; `what` selects none, only a creation, or both creation and truncation.
 *
 * Returns FALSE, with fs->lock still held, if the caller may proceed. Returns TRUE, with the
 * lock released, if the call is waiting or has received an error reply because storing failed.
 */
gboolean qfs_call_publish_first_unlock(QfsCall *call, QfsInode *inode, QfsPublish what);

G_END_DECLS
