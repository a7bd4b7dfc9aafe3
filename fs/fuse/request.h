/* request.h - one FUSE request on its way: answered once, parked, interrupted, sent to the engine.
 *
 * Invariants
 *   C1. A request gets exactly one answer. Who wins qfs_call_claim sends it: the operation, the
 *       interrupt's timer, or the unmount.
 *   C2. An operation is a `run` function that looks at the state from the beginning each time it
 *       runs; it ends by an answer, by a submission, or by parking. So whatever wakes it, it
 *       decides anew.
 *   C3. A call whose answer was given early (interrupt) still runs to its end in the engine;
 *       what it changed is then dropped from the kernel's caches, which took the call for
 *       failed.
 *
 * A signal that ends the caller, or asks it to (SIGINT, SIGTERM, SIGQUIT, SIGHUP), answers a call
 * with EINTR when it waited QFS_INTERRUPT_GRACE_US longer. What else a program handles (SIGALRM,
 * SIGCHLD), and being stopped (Ctrl-Z), leaves it its own answer.
 *
 * Threading: a call is run by one thread at a time.
 */
#pragma once

#include "fs/inode/inode.h"

G_BEGIN_DECLS

#define QFS_INTERRUPT_GRACE_US 150000

typedef void (*QfsCallRun)(QfsCall *call);
typedef void (*QfsCallDone)(QfsCall *call, QfsRequest *request);

struct QfsCall {
  QfsFs *fs;
  fuse_req_t req;
  gint answered; /* atomic, C1 */
  gatomicrefcount refs;
  GList link; /* fs->calls_lock: in fs->calls */
  QfsCallRun run;
  QfsCallDone done;
  uid_t uid;
  gid_t gid;
  pid_t thread;           /* the caller's; 0: of another PID namespace */
  mode_t umask;           /* of who creates something */
  gboolean mutates;       /* C3 */
  QfsOperation operation; /* what it is counted as */
  gint64 came_us;
  gint64 since_us; /* of its requests (cluster/request.h) */
  /* It sets a lock. It gets no early answer, after which it could still get the lock. */
  gboolean sets_lock;
  gint is_interrupted; /* atomic: ... and looks at this instead: any signal has come */
  guint64 generation;  /* fs->generation at the last submission */
  guint64 validity;    /* OPEN: qfs_engine_validity before the engine was asked */

  /* Parking; fs->lock. */
  QfsInode *parked_on;
  GList park_link;
  gboolean timed;    /* a timer runs */
  gboolean waited;   /* ... and ended: don't wait again */
  gint64 queued_us;  /* since when it waits in inode->openers */
  gboolean holding;  /* inode->blocked, and target's, are raised: qfs_call_hold_unlock */
  QfsStatus failure; /* what a publication on behalf of this call came to */

  /* fs/file/handle.h H4 */
  guint64 last_closing;        /* fs->last_closing when it came */
  QfsCallRun start, run_later; /* what it does after the wait; `run` from then on */

  /* Arguments and progress of the operation; owned by the call. */
  QfsInode *inode, *target, *dir, *dir2;
  QfsHandle *handle; /* referenced: its RELEASE may come before the end of an interrupted call */
  QfsDirHandle *dir_handle; /* referenced */
  guint64 page_first;       /* READDIR: ordinal at which the page asked for begins, */
  guint64 page_changes;     /* and the directory's state when it was asked for */
  char *name, *name2;
  char *text;
  struct fuse_file_info fi;
  gsize size;
  guint64 offset;
  guint flags;
  guint mask;
  guint attempts;
  QfsAttr attr;
  QfsLock lock;
  GBytes *xattrs;       /* of what is created; NULL: none */
  gboolean got_group;   /* who sets an access list is in the file's group */
  gboolean blocks;      /* SETATTR: the inode's list of attributes changes, too */
  gboolean drops_setid; /* SETATTR: set-id bits go, if the file has any */
  gboolean has_handle;  /* GETATTR: of an open file, as lseek(2) asks */
  gboolean cuts;        /* SETATTR, OPEN: the file becomes shorter (fs/file/page_cache.h P3) */
  GBytes *data;
  gpointer extra; /* of READDIR, and of an operation of the past; freed without a lock held */
  GDestroyNotify extra_free;
  QfsRecord *pin; /* an engine pin is held on its object */
  gboolean got;
  GList opener_link; /* fs->lock: in inode->openers */
  gboolean queued;   /* fs->lock: it is */
  gboolean
      follows; /* OPEN: the kernel takes it for one of another inode (fs/inode/unlinked.h O2) */
  gboolean has_truncated; /* OPEN: O_TRUNC is carried out, and no longer in `fi` */
  gboolean pinned;        /* READ of the handle's pinned version */
  gboolean replacing;     /* WRITE that is the handle's REPLACE */
  /* WRITE through the page cache: if it fails, its pages are dropped (fs/file/page_cache.h) */
  gboolean from_pages;
};

/* The letter of its state in /proc (R: it runs, or wants a processor), or 0: it is gone, or
 * unknown. *out_ran_ns (may be NULL): the processor time that it had; 0: unknown. */
char qfs_thread_state(pid_t thread, guint64 *out_ran_ns);
/* Has the thread gone on since it was answered, so that the kernel has done with the answer? To be
 * asked again and again, at first with *ran_ns 0: who only wants a processor has not. After
 * QFS_GOES_ON_MAX_US it is taken to have. */
gboolean qfs_thread_went_on(QfsFs *fs, pid_t thread, guint64 *ran_ns);
#define QFS_GOES_ON_MAX_US (2 * G_USEC_PER_SEC)
/* Are they of one process, or one and the same? */
gboolean qfs_thread_is_beside(pid_t thread, pid_t other);

/* Takes the request over and starts to listen for its interruption. */
QfsCall *qfs_call_new(fuse_req_t req, QfsCallRun run);
/* The same, with the handle and the inode of the open file `fi`. */
QfsCall *qfs_call_new_on_handle(fuse_req_t req, QfsCallRun run, const struct fuse_file_info *fi);
QfsCall *qfs_call_ref(QfsCall *call);
void qfs_call_unref(QfsCall *call);
void qfs_call_run(QfsCall *call);
void qfs_calls_run(GSList *calls); /* frees the list */

/* TRUE: the caller must answer call->req now, once. */
gboolean qfs_call_claim(QfsCall *call);
/* The operation is over. Call it after the answer; drops everything that the call owns. */
void qfs_call_end(QfsCall *call);
/* As end, for a call that lost its claim: C3. */
void qfs_call_end_late(QfsCall *call);

/* Answer and end. */
void qfs_call_reply_errno(QfsCall *call, int error);
void qfs_call_reply_data(QfsCall *call); /* to a READ: the beginning of call->data, or nothing */
void qfs_call_reply_status(QfsCall *call, const char *what,
                           QfsStatus status); /* logs real failures */

/* Sends `request`; `done` gets it, may steal its outputs, and it is freed afterwards. The caller
 * does not touch the call any more. */
void qfs_call_submit(QfsCall *call, QfsRequest *request, QfsCallDone done);
/* As submit, counting the request in inode->mutations; call with the lock held, it is released. */
void qfs_call_submit_mutation_unlock(QfsCall *call, QfsInode *inode, QfsRequest *request,
                                     QfsCallDone done);

/* Parks until `inode` changes, or with a limit (once per call; `waited` is then set). Lock held;
 * the caller unlocks and returns. */
void qfs_call_park_locked(QfsCall *call, QfsInode *inode, gint64 limit_us);

/* `inode`, and `target` if it is not NULL, become the call's and blocked (fs/inode/inode.h I4), and the call
 * waits until what is under way there has ended: then what it asks of the engine comes after all
 * that. Lock held. FALSE: held still; the answer of what is submitted now is to lower `blocked`
 * again. TRUE: released, the call is parked and runs again. */
gboolean qfs_call_hold_unlock(QfsCall *call, QfsInode *inode, QfsInode *target);
/* Gives up, or takes back what qfs_call_hold_unlock did. The lock is held; run the result after
 * unlocking. */
GSList *qfs_call_let_go_locked(QfsCall *call);

/* Is one of this thread under way? */
gboolean qfs_calls_are_of(QfsFs *fs, pid_t thread);

/* Answers every call alive with ENOTCONN (unmount). */
void qfs_calls_cut_off(QfsFs *fs);

G_END_DECLS
