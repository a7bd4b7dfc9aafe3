/* fs_private.h - what the files behind fs.h share: the mount object and the rules of its one lock.
 *
 * Invariants
 *   F1. fs->lock guards every inode, handle, parked call and the tables. It is never held across
 *       an engine call, a FUSE reply or a kernel notification, and nothing blocks under it.
 *       Calls that take only a leaf lock are allowed: `current_us`, a shared engine's pins.
 *   F2. Every engine request is counted in `in_flight` from before its submission until its
 *       `done` has returned; the QfsFs outlives them.
 *   F3. A kernel notification is sent by a notification thread only (notify.h), and the only
 *       answers that wait for one are those of notify.h N2.
 *
 * Threading: lock order is fs->lock alone; calls_lock, the timer's and the notifiers' locks are
 * leaves.
 */
#pragma once

#define FUSE_USE_VERSION 314

#include "fs/control/control.h"
#include "fs/fs.h"
#include "fs/util/errno_map.h"

#include <errno.h>
#include <fuse_lowlevel.h>
#include <sys/stat.h>

G_BEGIN_DECLS

typedef struct QfsInode QfsInode;
typedef struct QfsHandle QfsHandle;
typedef struct QfsDirHandle QfsDirHandle;
typedef struct QfsCall QfsCall;
typedef struct QfsTimer QfsTimer;
typedef struct QfsNotify QfsNotify;
typedef struct QfsSession QfsSession;
typedef struct QfsPatches QfsPatches;
typedef struct QfsMarks QfsMarks;
typedef struct QfsWalks QfsWalks;

#define QFS_CONTROL_NAME ".quorumfs"
/* As a `since_us`: what the listener was told so far is new enough. */
#define QFS_SINCE_ANY 1
/* Caches are dropped by what changes, never by age. A shared store: fs/multihost/validity.h. */
#define QFS_CACHE_SECONDS 3600.0
/* fs/file/readers_and_truncation.h: how long an open waits for readers or for `>` until it looks at them,
 * ... */
#define QFS_OPEN_WAIT_US 20000
/* ... and at most. */
#define QFS_OPEN_WAIT_MAX_US G_USEC_PER_SEC
/* Readers, and creators of a file that is empty so far, are not passed by before they paused for so
 * long. */
#define QFS_ACTIVE_US 100000
/* How long the version before a `>` is kept for who opens the file. */
#define QFS_BEFORE_US (10 * G_USEC_PER_SEC)
/* How long a direct reader keeps its version without reading on. */
#define QFS_PIN_US G_USEC_PER_SEC
/* So long a created file may be open without a write before it is stored empty. */
#define QFS_CREATION_US G_USEC_PER_SEC
/* Readers and replacing writers met at this inode: for so long its readers are direct and pinned.
 */
#define QFS_CONTENDED_US G_USEC_PER_SEC
/* Largest WRITE and, as st_blksize, what cp and cat use. */
#define QFS_MAX_WRITE 1048576

/* Nodes of the past have this bit in their number (fs/history/history.h). */
#define QFS_PAST_INO (G_GUINT64_CONSTANT(1) << 63)
static inline gboolean qfs_is_past_ino(fuse_ino_t ino) {
  return (ino & QFS_PAST_INO) != 0;
}
typedef struct QfsPastNodes QfsPastNodes;

struct QfsFs {
  QfsEngine *engine;
  QfsControl *control;
  struct fuse_session *se;
  struct fuse_lowlevel_ops living_ops; /* for all nodes but those of the past */
  QfsPastNodes *past;
  QfsSession *session;
  QfsTimer *timer;
  QfsNotify *notify;
  char *mountpoint;
  QfsOwnMount own; /* constant once mounted */
  guint threads;
  uid_t uid;
  gid_t gid;
  void (*ready)(gpointer user_data);
  gpointer ready_data;
  gint64 mounted_ns;

  GMutex lock;
  GHashTable *by_ino; /* lock: fuse_ino_t -> QfsInode */
  GHashTable *by_key; /* lock: key -> QfsInode that has that name now */
  GHashTable *
      by_link; /* lock: name -> QfsInode with a key of its own to which it leads: fs/inode/links.h */
  GHashTable *by_number; /* lock: number -> QfsInode of a directory: fs/inode/path.h */
  guint64 next_ino;      /* lock */
  guint64 next_orphan;   /* lock */
  guint64 generation;   /* lock: raised when a record may have changed behind an answer under way */
  gint64 last_birth_ns; /* lock: birth times are unique */
  GQueue pending;       /* lock: of QfsInode: created, not yet published */
  GQueue closings;      /* lock: of QfsHandle: closed, and being published; oldest first */
  guint64 last_closing; /* lock: the number of the newest one (fs/file/handle.h H4) */
  gboolean creations_armed; /* lock: a timer looks for those that stay empty */
  GQueue dirty_dirs; /* lock: directories whose times are not yet stored; each holds a reference */
  GQueue crowd; /* lock: of QfsInode: files that the kernel knows, by age (fs/inode/eviction.h) */
  guint cached_names;   /* constant: how many of them it may know */
  gboolean flush_armed; /* lock: the timer that stores them runs */
  gboolean root_stored; /* lock */
  QfsPatches *patches;  /* constant */
  /* lock: of QfsInode whose atime is not yet stored (fs/inode/atime.h); each holds a reference */
  GQueue read_inodes;
  guint atimes_in_flight;           /* lock */
  gboolean atimes_armed;            /* lock: the timer that stores them runs */
  gint64 atimes_until_us;           /* constant once closing */
  gboolean atime_files, atime_dirs; /* constant */
  GQueue dir_handles;               /* lock: open directories */
  /* lock: of QfsHandle: those with a `before`, by begun_us (fs/file/readers_and_truncation.h) */
  GQueue befores;
  gboolean befores_armed; /* lock: the timer that gives them up runs */
  QfsInode *root;         /* constant */

  gboolean is_shared;  /* constant: other hosts change the store, too. Only then these are used: */
  QfsMarks *marks;     /* lock: fs/multihost/validity.h */
  QfsWalks *walks;     /* lock: fs/multihost/path_walk.h */
  GHashTable *by_file; /* lock: number -> QfsInode: fs/multihost/relocate.h V1 */
  GQueue moves;        /* lock: fs/multihost/relocate.h V4, oldest first */
  GQueue followed;     /* lock: requests under way, oldest first (fs/multihost/retry.h) */
  GQueue lock_owners;  /* lock: who may have a lock on a file (fs/ops/lock.h) */

  GMutex calls_lock;
  GQueue calls; /* calls_lock: every QfsCall alive */

  guint protocol_minor; /* constant after INIT: of the kernel's FUSE protocol */
  /* transport.h; constant once INIT is answered */
  gint init_answered; /* atomic */
  gboolean wants_uring;
  struct QfsUring *uring;    /* atomic */
  const char *without_uring; /* why */
  gint debts;             /* atomic, written under `lock`: handles that owe (fs/file/handle.h H1) */
  gint in_flight;         /* atomic */
  gint closing;           /* atomic: no new publication is waited for */
  gint is_tight;          /* atomic: see qfs_fs_is_tight */
  gint is_spacious;       /* atomic: each disk had 1 GiB free at the last qfs_fs_may_write */
  gint64 quorum_until_us; /* atomic by calls_lock: a quorum was seen less than 10 ms ago */
  gint64 warned_second;   /* calls_lock: rate limit of the log */
  guint warned;
};

/* Wall clock in ns. */
gint64 qfs_fs_now_ns(void);
/* As now, but never the same twice. Takes no lock: lock held by the caller. */
gint64 qfs_fs_birth_ns_locked(QfsFs *fs);

/* Submits; `request->done` must end with qfs_fs_request_end, its last touch of fs. Fills now_ns if
 * it is 0. */
void qfs_fs_submit(QfsFs *fs, QfsRequest *request);
void qfs_fs_request_end(QfsFs *fs, QfsRequest *request);
/* As qfs_fs_submit, of a request that is meant for the file of `inode` (may be NULL). */
void qfs_fs_submit_for(QfsFs *fs, QfsInode *inode, QfsRequest *request);
/* May an answer be remembered that was asked for at `generation`? A shared store has marks of
 * single keys instead (fs/multihost/validity.h). */
static inline gboolean qfs_fs_is_certain_locked(const QfsFs *fs, guint64 generation) {
  return generation == fs->generation || fs->is_shared;
}

/* Are writes possible? Remembers a yes for 10 ms, never a no. */
gboolean qfs_fs_may_write(QfsFs *fs);
/* So many disks are full, or nearly, that a write may be refused: a new file is then stored by its
 * open(2), since a shell does not look at what close(2) returns. As of the last qfs_fs_may_write.
 * (There is always space to empty a file that was there.) */
static inline gboolean qfs_fs_is_tight(QfsFs *fs) {
  return g_atomic_int_get(&fs->is_tight);
}

/* One line for a request that the store could not carry out; few per second. Statuses that are an
 * ordinary answer (QFS_NOT_FOUND ...) are not logged. */
void qfs_fs_log_failure(QfsFs *fs, const char *what, const char *key, QfsStatus status);

/* Creates the root's record if it is absent; asynchronous, repeated by the timer until it is there.
 */
void qfs_fs_ensure_root(QfsFs *fs);
/* INIT was answered: called once, by a session thread. */
void qfs_fs_serving(QfsFs *fs);
/* Stores the times of directories that changed. all: also what changed this moment (at the end). */
void qfs_fs_store_dir_times(QfsFs *fs);

/* Operation tables, filled by the ops_*.c files. */
void qfs_ops_open_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_file_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_space_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_name_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_link_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_dir_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_attr_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_xattr_init(struct fuse_lowlevel_ops *ops);
void qfs_ops_flush_init(struct fuse_lowlevel_ops *ops);

/* fs/ops/readdir.c */
void qfs_dir_handle_unref(QfsFs *fs, QfsDirHandle *dir); /* accepts NULL */
void qfs_dir_handles_free(QfsFs *fs); /* those that the kernel will not release any more */

/* session.c */
QfsSession *qfs_session_new(QfsFs *fs);
int qfs_session_run(QfsSession *session);
void qfs_session_stop(QfsSession *session); /* async-signal-safe */
/* after run: disks keep threads of it, which will use the QfsFs */
gboolean qfs_session_is_held_up(QfsSession *session);
/* after run, when all calls are answered: nothing of it keeps the connection open */
void qfs_session_hang_up(QfsSession *session);
void qfs_session_free(QfsSession *session);
/* For a request that the calling thread is about to submit. All, if it serves a request of the
 * kernel and no others wait for it; while others do it batches. */
QfsInline qfs_session_runs_inline(void);
/* When the request that the calling thread serves came; *out_opcode (may be NULL): FUSE's, of what
 * it is. */
gint64 qfs_session_request(guint *out_opcode);
/* When its system call began (fs/multihost/path_walk.h); 0: the store is not shared. */
gint64 qfs_session_since_us(void);
/* Was every request read from the kernel that was sent until then, which is past? */
gboolean qfs_session_has_read(QfsSession *session, gint64 until_us);
/* The calling thread has answered its request and goes on working: another one may listen at
 * once. */
void qfs_session_hand_over(void);
/* The bytes of a WRITE being processed by this thread: large ones are taken over with the thread's
 * receive buffer, small ones copied. */
GBytes *qfs_session_take_bytes(const char *buf, gsize size);

/* timer.c: calls `fire` once at or after the monotonic time `at_us`, on the timer's thread, without
 * locks. At qfs_timer_free what is left fires at once. */
typedef void (*QfsTimerFire)(gpointer data);
QfsTimer *qfs_timer_new(void);
void qfs_timer_add(QfsTimer *timer, gint64 at_us, QfsTimerFire fire, gpointer data);
void qfs_timer_free(QfsTimer *timer);

G_END_DECLS
