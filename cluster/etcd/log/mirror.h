/* mirror.h - this host's copy of the watched keys, which follows etcd's history by one watch.
 *
 * Invariants
 *  M1. All that the mirror knows is the state at one revision, `applied`. It knows all keys of
 *      ETCD_HOSTS, and of the others those that were read or changed lately.
 *  M2. Every commit puts ETCD_HEAD. So a read that finds the head at revision R shows that the
 *      mirror has all earlier commits once `applied` is R. Source: Raft's ReadIndex (Ongaro,
 *      "Consensus: bridging theory and practice", 2014, section 6.4).
 *  M3. The mirror has all commits that were made before `confirmed_us`.
 *
 * Threading: the thread of the environment; any thread may read `confirmed_us`.
 */
#pragma once

#include "cluster/etcd/log/cache.h"
#include "cluster/etcd/protocol/future.h"
#include "cluster/etcd/protocol/schema.h"

G_BEGIN_DECLS

/* The mirror has applied `events` (EtcdRow). NULL: it has begun, or has missed commits. */
typedef void (*EtcdAppliedFunc)(GArray *events, gpointer user_data);

typedef struct {
  EtcdIo *io;
  EtcdAppliedFunc on_applied; /* gets io->user_data */
  gint64 applied;             /* 0: it knows nothing yet */
  gint64 head;                /* the revision of the last commit that it has */
  _Atomic gint64 confirmed_us;
  guint snapshots; /* how often it began anew, and so missed events */
  guint gaps;      /* how often commits were among those */

  /* private */
  GTree *hosts; /* key -> EtcdSlot */
  EtcdCache cache;
  gboolean needs_snapshot;
  EtcdFuture *snapshot, *confirmation;
  gint64 watch_anew_us; /* G_MAXINT64: the watch is good */
  guint stalls;         /* watches in a row that were given up without an event */
} EtcdMirror;

void etcd_mirror_init(EtcdMirror *mirror, EtcdIo *io, EtcdAppliedFunc on_applied);
void etcd_mirror_clear(EtcdMirror *mirror);
void etcd_mirror_step(EtcdMirror *mirror);

/* A key outside ETCD_HOSTS; borrowed until the mirror learns something. NULL: not known. */
const EtcdSlot *etcd_mirror_get(EtcdMirror *mirror, const char *key);
/* A key of ETCD_HOSTS; NULL: absent. */
const EtcdSlot *etcd_mirror_find(const EtcdMirror *mirror, const char *key);
/* The key of `table`, a part of ETCD_HOSTS, that follows `slot` (NULL: the first); NULL: none. */
const EtcdSlot *etcd_mirror_next(const EtcdMirror *mirror, const char *table, const EtcdSlot *slot);
#define ETCD_FOR_EACH(slot, mirror, table)                                                         \
  for (const EtcdSlot *slot = NULL; (slot = etcd_mirror_next(mirror, table, slot)) != NULL;)

/* M3. Is `confirmed_us` at least `since_us`? If not, a read is under way, which all callers
 * share. */
gboolean etcd_mirror_confirm(EtcdMirror *mirror, gint64 since_us);
/* Has it applied `revision`? A watch that does not bring that is begun anew. */
gboolean etcd_mirror_reach(EtcdMirror *mirror, gint64 revision);

/* M2. Adds the GET of the head as the last of `ops`; the revision that it found. */
void etcd_get_head(GArray *ops);
gint64 etcd_head_of(const EtcdReply *reply);
/* Sends the GETs of `txn`, and that of the head. */
EtcdFuture *etcd_mirror_ask(EtcdMirror *mirror, EtcdTxn *txn);
/* As etcd_await_ok; but the reply comes only when the mirror is no older than it. */
const EtcdReply *etcd_mirror_await(EtcdMirror *mirror, EtcdFuture **future);
/* Keeps what such a reply found at `key` (`row` NULL: nothing), if that is still so. */
void etcd_mirror_learn(EtcdMirror *mirror, const EtcdReply *reply, const char *key,
                       const EtcdRow *row);

/* The event of `key`; NULL: none. */
const EtcdRow *etcd_event_of(const GArray *events, const char *key);

G_END_DECLS
