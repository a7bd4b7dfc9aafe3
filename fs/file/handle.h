/* handle.h - open files: what an open writer owes, versions pinned by readers, publication. Who
 * waits for whom at open: readers_and_truncation.h.
 *
 * Invariants
 *   H1. A handle that opened with O_TRUNC, or created the file, `owes` a publication until some
 *       write carried it: its own first WRITE, anybody else's WRITE (which then replaces, as
 *       truncation came before it), an operation on its bytes (truncate, fallocate, its fsync), or
 *       RELEASE. A created file is also published by an operation that needs it to be there: a
 *       change of attributes or names, an O_RDWR open, the fsync of its directory. These leave a
 *       truncation owed: nobody may find the file empty for a chmod. A newer version from elsewhere
 *       (rpc), and a first WRITE that failed, cancel the debt.
 *   H2. A `replacing` handle's next WRITE is a REPLACE; later ones write in place. So is the first
 *       one of several that replace at the same time: the value is that of one of them. But who
 *       changes the file in place (appends, writes, truncates, allocates) after the truncation was
 *       published is not undone by it: then the handle writes in place, too. So does one
 *       that appends, or begins behind offset 0, after its truncation was published.
 *   H3. Only read(2) by a `pinned` handle sees the pinned version; a page fill (a READ without lock
 *       owner: mmap, page cache) always gets the newest, so cached pages never hold an old version
 *       on purpose. Its first read(2) pins anew what who opens the file then would get; a later
 *       pass pins the newest version. The pin ends when its sequential pass reached the end,
 *       reads elsewhere, or pauses for QFS_PIN_US.
 *   H4. The kernel sends RELEASE after close(2) has returned. A change that comes after that RELEASE
 *       waits until its publication has ended, whichever file it changes.
 *
 * Threading: fields by fs->lock; functions as named.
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
  QfsInode *inode;    /* constant, referenced */
  QfsHandleKind kind; /* constant */
  int flags;          /* constant: of open(2) */
  pid_t thread;       /* which opened it, or wrote last; 0: unknown */
  gboolean cached;    /* constant: it reads and writes by way of the page cache */
  gboolean truncates; /* constant: O_TRUNC, a replacing writer until its release */
  /* O_TRUNC with O_RDWR, until the handle is used: open(2) may yet set the size to 0 */
  gboolean is_opening;
  gboolean follows; /* the kernel takes it for a handle of another inode (fs/inode/unlinked.h O2) */
  QfsControlFile *control; /* constant, owned */
  guint refs;              /* the kernel's and those of calls */
  GList link;              /* in inode->handles until closed */

  gboolean owes; /* H1 */
  /* wall clock of its open with O_TRUNC, which is the file's mtime until something is written; 0:
   * none */
  gint64 emptied_ns;
  gboolean keeps_setid; /* ... which leaves set-id bits alone: root opened it */
  gboolean replacing;   /* H2 */
  gboolean first_write; /* the REPLACE is under way */
  guint64 base;  /* timestamp of the newest version when its REPLACE was sent; 0: there was none */
  guint64 begun; /* timestamp of what its REPLACE made; 0: none did */
  gboolean failed;    /* the last REPLACE failed: the old value stays */
  gboolean closed;    /* its RELEASE was read */
  gboolean announced; /* ... and inode->blocked is held for its publication */
  guint64 closing;    /* ... its number among those that were (H4) */
  GList closing_link; /* ... in fs->closings */
  guint flushes;      /* of a shared store: close(2) of it, or of a duplicate */
  gint64 opened_us;   /* constant, monotonic */

  /* readers_and_truncation.h */
  gboolean kept;    /* M2: it stays open */
  gboolean paused;  /* nobody waits for it until it writes */
  guint64 writes;   /* its WRITEs that were read from the kernel */
  gint64 active_us; /* its open, or its last READ by way of the page cache, or WRITE */
  gint64 slept_us;  /* since when its thread has been seen asleep since then; 0: it was not */
  /* processor time that its thread had had when it was looked at first since then; 0: it was not */
  guint64 ran_ns;
  /* M3: what its REPLACE has replaced, whole; an engine pin is held on its object. NULL: none is
   *     known */
  QfsRecord *before;
  gint64 begun_us;   /* ... when it did */
  GList before_link; /* ... in fs->befores */

  guint64 fills_at_open; /* page_cache.h: of a replacing writer */

  gboolean pinned; /* H3 */
  QfsRecord *pin;  /* NULL: pinned to "empty" */
  gint64 pin_until_us;
  guint64 next_offset; /* where a sequential pass goes on */
  gboolean has_read;   /* read(2) was answered: it is no longer one who opens the file */

  QfsRecord *seen;    /* read_version.h: what was read since offset 0, with O_DIRECT */
  gboolean seen_more; /* ... and something else, too */
};

static inline QfsHandle *qfs_handle_of(const struct fuse_file_info *fi) {
  return (QfsHandle *)(gsize)fi->fh;
}

/* Makes and registers a handle. */
QfsHandle *qfs_handle_new_locked(QfsFs *fs, QfsInode *inode, QfsHandleKind kind, int flags);
QfsHandle *qfs_handle_ref_locked(QfsHandle *handle);
void qfs_handle_unref_locked(QfsFs *fs, QfsHandle *handle);
/* The kernel let go of it, or never got it (`aborted`: nothing that it owes is published). */
void qfs_handle_close(QfsFs *fs, QfsHandle *handle, gboolean aborted);

/* The RELEASE of this handle was read from the kernel, and no later request yet: what it owes is
 * announced, so that whatever comes next waits for it. Called under the receive lock. */
void qfs_handle_announce_release(QfsFs *fs, guint64 fh);
/* So was a WRITE to it. */
void qfs_handle_announce_write(QfsFs *fs, guint64 fh);
/* So was a question of `thread` about the file `ino`, which it may have open. */
void qfs_handle_announce_question(QfsFs *fs, fuse_ino_t ino, pid_t thread);

void qfs_handle_set_owes_locked(QfsFs *fs, QfsHandle *handle, gboolean owes);
gboolean qfs_inode_owes_locked(const QfsInode *inode);
/* No handle owes anything any more. */
void qfs_inode_clear_debts_locked(QfsFs *fs, QfsInode *inode);

/* Ends the pinning of one handle; the result is to be given to qfs_fs_drop_pins after unlocking. */
GSList *qfs_handle_unpin_locked(QfsHandle *handle, GSList *pins);
/* The file was changed in place, which all are to see who read a version since `since` (0: all):
 * pinned is what it is now, or nothing where its bytes are elsewhere. */
GSList *qfs_inode_renew_pins_locked(QfsFs *fs, QfsInode *inode, guint64 since, GSList *pins);
/* `record` (NULL: none) becomes call->pin, without the lock if its object has to be pinned; then
 * everything is looked at again. Lock held. FALSE: held still, go on. TRUE: released, and the call
 * runs again. */
gboolean qfs_call_pin_first_unlock(QfsCall *call, QfsRecord *record);
void qfs_fs_drop_pins(QfsFs *fs, GSList *pins);

/* After a request on it ended, or the kernel forgot it: what nobody has open any more is given up
 * (a creation), or, once it is forgotten, returned as the hidden key to remove. */
char *qfs_inode_abandoned_locked(QfsFs *fs, QfsInode *inode);
/* Removes the hidden key of an unlinked file that nobody has open any more; takes `key` (NULL:
 * nothing). */
void qfs_handle_remove_orphan(QfsFs *fs, char *key);

/* Makes `write` the one that creates the pending `inode`. */
void qfs_creation_describe_locked(const QfsFs *fs, const QfsInode *inode, QfsRequest *write);
/* Created files that nobody has written to for QFS_CREATION_US are published empty: lock files, and
 * others that stay so. */
void qfs_creation_publish_later_locked(QfsFs *fs);

/* H4: the beginning of each operation that changes or syncs something. Calls `start` at once, or
 * parks the call until then. Takes the lock. */
void qfs_call_start_change(QfsCall *call, QfsCallRun start);

typedef enum { QFS_PUBLISH_NOTHING, QFS_PUBLISH_CREATION, QFS_PUBLISH_ALL } QfsPublish;

/* The common beginning of an operation that names or changes `inode` (may be NULL): parks it while
 * the inode is blocked; then publishes what is owed (H1), parked meanwhile: all of it, or only the
 * creation of a file. Lock held. FALSE: held still, go on. TRUE: released, the call is parked, or
 * answered because the publication failed. */
gboolean qfs_call_settle_first_unlock(QfsCall *call, QfsInode *inode, QfsPublish what);

G_END_DECLS
