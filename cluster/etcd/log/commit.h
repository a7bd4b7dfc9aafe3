/* commit.h - a guarded transaction whose outcome the host learns from the mirror.
 *
 * A commit puts ETCD_HEAD, with its own name in the value. If the reply is lost, the host fences
 * (session.h L2). When the mirror shows the fence, it has shown the commit, or the commit will
 * never happen. So the death of a leader ends no write with an unknown outcome.
 *
 * Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/log/session.h"
#include "cluster/status.h"

G_BEGIN_DECLS

/* The value of ETCD_HEAD. */
typedef struct {
  QfsObjectId commit; /* etcd_session_unique */
  guint64 clock;      /* the writer's last timestamp */
  GBytes *note;       /* cluster/etcd/coherence/notify.h; never NULL */
} EtcdHead;

/* The mirror's head; the caller unreferences its note. Zeros, if it is absent or damaged. */
EtcdHead etcd_head_read(const EtcdMirror *mirror);

typedef struct {
  gint64 revision; /* 0: it is not known to be done */
  GArray *events;  /* its own, once the mirror has applied them; else NULL */
  gboolean
      is_reported; /* the owner sets this while it is going to report the change (cluster/multihost.h) */
  gboolean conflicted; /* a comparison failed */

  /* private */
  GHashTable *commits;
  EtcdSession *session;
  QfsObjectId name;
  guint64 epoch;
  guint gaps;
  EtcdFuture *future;
} EtcdCommit;

typedef struct {
  EtcdSession *session;
  GHashTable *by_serial; /* EtcdCommit */
} EtcdCommits;

void etcd_commits_init(EtcdCommits *commits, EtcdSession *session);
void etcd_commits_clear(EtcdCommits *commits);
/* The mirror has applied `events`, which put `head`. Returns their commit, if it is this host's. */
EtcdCommit *etcd_commits_match(EtcdCommits *commits, const EtcdHead *head, GArray *events);

/* Needs etcd_session_may_write. Takes `txn` and `note` (may be NULL) over. */
EtcdCommit *etcd_commit_send(EtcdCommits *commits, EtcdTxn *txn, GBytes *note);
/* FALSE: it may still happen. Else *out is QFS_OK; or QFS_STALE: nothing happened, and the mirror
 * shows why; QFS_NO_SPACE, QFS_TOO_BIG; QFS_UNKNOWN: reply and history were both lost. */
gboolean etcd_commit_await(EtcdCommit *commit, QfsStatus *out);
/* Is it certain already that nothing happened? */
gboolean etcd_commit_has_failed(const EtcdCommit *commit);
void etcd_commit_free(EtcdCommit *commit);
/* Frees a commit whose outcome need not be certain, and returns its future. */
EtcdFuture *etcd_commit_detach(EtcdCommit *commit);

G_END_DECLS
