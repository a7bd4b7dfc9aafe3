/* deadlines.h - postpones the deadlines that a host with a lagging clock has set.
 *
 * A virtual machine that was paused together with its clocks lags behind the store's clock until its
 * next sample (store_clock.h), and cannot notice that. Its deadlines would end a lease before the time
 * that it has asked for. A commit that sets a deadline therefore also states the time to live, and
 * every host counts that from when it has seen the commit, if that is later. If the host's own clock
 * is corrected soon afterwards, the correction does not count.
 *
 * A host that has not seen the commit, because it mounted later, goes by the stored deadline.
 *
 * Threading: any thread may call etcd_deadlines_due_ms, which takes only an innermost lock. Only the
 * environment's thread (env.h) may call the other functions.
 */
#pragma once

#include "cluster/etcd/session/commit.h"

typedef struct {
  const EtcdStoreClock *clock;
  gint64 sweep_us; /* When to drop the entries that are no longer needed. */
  GMutex lock;
  GHashTable *seen; /* Maps a deadline to when it was seen. Protected by `lock`. */
} EtcdDeadlines;

/* These functions initialize an empty table, which borrows `clock`, and free its memory. */
void etcd_deadlines_init(EtcdDeadlines *deadlines, const EtcdStoreClock *clock);
void etcd_deadlines_clear(EtcdDeadlines *deadlines);
/* Notes the deadlines, if any, of a commit that the watch has just delivered. The head states the
 * `lifetime` of one, which also shows the writer's time for the others among the `events` (EtcdRow). */
void etcd_deadlines_follow(EtcdDeadlines *deadlines, EtcdLifetime lifetime, const GArray *events);
/* Forgets the deadlines that have passed, and those that have turned out to be right. */
void etcd_deadlines_step(EtcdDeadlines *deadlines);
/* Returns the time by the store's clock at which a file with this deadline is due on this host. */
gint64 etcd_deadlines_due_ms(EtcdDeadlines *deadlines, gint64 deadline_ms);
