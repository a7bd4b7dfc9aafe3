/* call.h - a request while the host serves it, and the parts of the host that it uses.
 *
 * The host steps its calls in the order of their arrival, after each reply, event and tick. A call
 * is answered by its deadline. One that has sent a commit goes on until the outcome is known.
 *
 * Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/coherence/locks.h"
#include "cluster/etcd/coherence/read_leases.h"
#include "cluster/etcd/coherence/visibility.h"
#include "cluster/etcd/gc/collector.h"
#include "cluster/etcd/host.h"
#include "cluster/etcd/log/numbers.h"
#include "cluster/etcd/values/pins.h"
#include "storage/broken.h"

G_BEGIN_DECLS

struct EtcdHost {
  const QfsEngineConfig *config;
  EtcdIo io;
  /* log/ */
  EtcdMirror mirror;
  EtcdSession session;
  EtcdCommits commits;
  EtcdNumbers numbers;
  /* coherence/ */
  EtcdAudience audience;
  EtcdVisibility visibility;
  EtcdReadLeases read_leases;
  EtcdLocks locks;
  /* values/, gc/ */
  EtcdCache chunks;
  EtcdPins pins;
  EtcdCollector collector;
  /* requests/ */
  GQueue calls;
  GHashTable *lines;  /* key -> GQueue of the calls that are to write it */
  GHashTable *staged; /* QfsObjectId.unique -> a QfsRecord with what was staged so far */
  QfsEngineCounters count;
  guint64 conflicts;
  /* host.c */
  gint64 stepped_us, awake_since_us;
  gboolean is_tight, is_closed;
};

typedef struct EtcdCall EtcdCall;

typedef struct {
  gsize size; /* of a struct that begins with an EtcdCall, and begins zeroed */
  void (*step)(EtcdCall *call);
  void (*clear)(EtcdCall *call); /* or NULL */
} EtcdCallKind;

struct EtcdCall {
  const EtcdCallKind *kind;
  EtcdHost *host;
  QfsRequest *request; /* NULL: it was answered */
  EtcdCommit *commit;  /* NULL: none is under way. The call ends when both are NULL */
  gint64 since_us;     /* the answer shows all that was acknowledged by then */
  gint64 deadline_us;
  gboolean awaits_bucket; /* as of this step; then the deadline means QFS_IO */
  char *line;             /* the key for which it stands in line; NULL: none */
  GList link;             /* in host->calls */
};

extern const EtcdCallKind etcd_call_get;                    /* get.c */
extern const EtcdCallKind etcd_call_change;                 /* change.c */
extern const EtcdCallKind etcd_call_list;                   /* list.c */
extern const EtcdCallKind etcd_call_read, etcd_call_seek;   /* read.c */
extern const EtcdCallKind etcd_call_stage;                  /* stage.c */
extern const EtcdCallKind etcd_call_lock, etcd_call_unlock; /* lock.c */

EtcdCall *etcd_call_new(EtcdHost *host, const EtcdCallKind *kind, QfsRequest *request);
/* Frees the call if it has ended. */
void etcd_call_step(EtcdCall *call);
/* Answers it as at its deadline, and frees it. */
void etcd_call_cut_off(EtcdCall *call);

/* Does nothing if it was answered before. */
void etcd_call_answer(EtcdCall *call, QfsStatus status);
/* A step of several has succeeded: the deadline begins anew. */
void etcd_call_progress(EtcdCall *call);
/* visibility.h V2. While etcd answers, this wait has no deadline: it ends with a lease. */
gboolean etcd_call_may_show(EtcdCall *call, gint64 revision);
/* Is the call the first of those that write request->key? */
gboolean etcd_call_is_first(EtcdCall *call);
void etcd_call_leave_line(EtcdCall *call);
/* May it send a commit now? If etcd is full, it is answered. */
gboolean etcd_call_may_commit(EtcdCall *call);

/* stage.c: what was staged of `object`, borrowed; NULL: nothing. */
const QfsRecord *etcd_staged_find(const EtcdHost *host, QfsObjectId object);
void etcd_staged_forget(EtcdHost *host, QfsObjectId object);

G_END_DECLS
