/* read_leases.h - this host's leases on directories, under which it reads without asking.
 *
 * Source: Gray and Cheriton, "Leases", 1989; the caches of Chubby. visibility.h is the other side.
 *
 * Invariants
 *  D1. A read lease counts from when the mirror shows it, and only while the session is valid by
 *      this host's clock (session.h L3).
 *  D2. The host acknowledges a commit only after it has told the listener.
 *  D3. A read lease does not cover a key that this host is writing: others may show that write
 *      before this host has heard of it.
 *  D4. The host gives a read lease back only when all that it has promised to the kernel is over.
 *
 * Threading: the thread of the environment; any thread may call etcd_read_leases_current_us.
 */
#pragma once

#include "cluster/etcd/log/session.h"

G_BEGIN_DECLS

typedef struct {
  EtcdSession *session;
  guint64 session_id; /* under which the leases were taken */
  guint snapshots;    /* of the mirror, at the last step */
  gint64 owed;        /* a revision that is to be acknowledged; 0: none */
  gint64 owed_us;     /* since when no acknowledgement has arrived */
  gint64 sent;        /* the revision in `ack` */
  EtcdFuture *ack;
  gint64 wanted_until_us, sweep_us;

  GMutex lock;
  GHashTable *leases;  /* lock: number of a directory -> its lease */
  GHashTable *writing; /* lock: key -> count */
} EtcdReadLeases;

void etcd_read_leases_init(EtcdReadLeases *leases, EtcdSession *session);
void etcd_read_leases_clear(EtcdReadLeases *leases);
/* D2. The listener was told of `events`; `is_own`: a request of this session made them. */
void etcd_read_leases_follow(EtcdReadLeases *leases, const GArray *events, gboolean is_own);
void etcd_read_leases_step(EtcdReadLeases *leases);
/* Have others waited for a whole lease for this host to acknowledge? */
gboolean etcd_read_leases_are_overdue(const EtcdReadLeases *leases);

/* A system call of `since_us` reads `key`. The second one in a directory takes the lease. */
void etcd_read_leases_note_read(EtcdReadLeases *leases, const char *key, gint64 since_us);
/* A listing has found `names` names, `key` among them. After a long one each name is likely to be
 * looked at, so the host takes leases for a while even without the option. */
void etcd_read_leases_note_listing(EtcdReadLeases *leases, const char *key, guint names);
/* D3. `delta` is 1 before a write of `key` is sent, and -1 when its outcome was reported. */
void etcd_read_leases_note_write(EtcdReadLeases *leases, const char *key, int delta);

gboolean etcd_read_leases_cover(EtcdReadLeases *leases, const char *key);
/* As QfsEngineOps.current_us. */
gint64 etcd_read_leases_current_us(EtcdReadLeases *leases, const char *key, gint64 since_us);

/* Does the event change a name? Then *out is the directory whose lease covers it. */
gboolean etcd_event_directory(const EtcdRow *event, guint64 *out);
/* The revision up to which a session has acknowledged commits. */
gint64 etcd_acknowledged_by(const EtcdMirror *mirror, guint64 session);

G_END_DECLS
