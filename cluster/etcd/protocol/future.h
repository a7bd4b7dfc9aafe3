/* future.h - a request to the environment whose reply is looked at later.
 *
 * The host has no callbacks. Each of its parts has a step function, which looks at its futures and
 * does what is possible now. Every reply, event and tick runs all steps (host.c). A step reads:
 *
 *     if (part->future == NULL)
 *       part->future = etcd_send(io, txn);
 *     const EtcdReply *reply = etcd_await(&part->future);
 *     if (reply == NULL)
 *       return;
 *
 * Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/protocol/env.h"

G_BEGIN_DECLS

typedef struct {
  EtcdEnv *env;
  void (*wake)(gpointer user_data); /* runs all steps */
  gpointer user_data;
  gint64 revision; /* the newest that a reply told */
  /* QfsSharedStatus */
  char *last_fault;
  gboolean lacks_bucket;
  gint64 damage_told_until_us;
} EtcdIo;

typedef struct {
  EtcdIo *io;
  gboolean is_done, is_dropped;
  gint64 sent_us, done_us;
  EtcdReply reply;
} EtcdFuture;

static inline gint64 etcd_now_us(const EtcdIo *io) {
  return io->env->now_us(io->env);
}
void etcd_note_fault(EtcdIo *io, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* Has the time `*at_us` come? Then the next one is `period_us` from now. */
gboolean etcd_is_due(const EtcdIo *io, gint64 *at_us, gint64 period_us);

/* For a call of the environment with etcd_future_done as its `done`. */
EtcdFuture *etcd_future_new(EtcdIo *io);
void etcd_future_done(const EtcdReply *reply, gpointer future);
/* Gives up a future, done or not, and sets it to NULL. Accepts a NULL future. */
void etcd_drop(EtcdFuture **future);

/* These take `txn` over. Nobody looks at the reply to etcd_post. */
EtcdFuture *etcd_send(EtcdIo *io, EtcdTxn *txn);
void etcd_post(EtcdIo *io, EtcdTxn *txn);

/* The reply to a request that may be repeated; NULL: there is none yet. A future that ended
 * ETCD_REFUSED or ETCD_UNKNOWN is dropped after a pause, so that the next step sends it again. */
const EtcdReply *etcd_await(EtcdFuture **future);
/* The same, but each outcome other than ETCD_OK leads to a repeat. */
const EtcdReply *etcd_await_ok(EtcdFuture **future);
/* Has the pause after a failure passed? */
gboolean etcd_may_repeat(const EtcdFuture *future);

/* Row `row` of GET number `range`; NULL: there are fewer. */
const EtcdRow *etcd_row(const EtcdReply *reply, guint range, guint row);

G_END_DECLS
