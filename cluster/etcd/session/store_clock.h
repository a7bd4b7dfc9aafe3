/* store_clock.h - the store's clock, on which all hosts agree whatever their wall clocks say.
 *
 * A host reads the store's clock as its monotonic clock plus an offset. The first writable session
 * takes the time from its wall clock, and every later one takes it from the writable sessions that
 * exist. The clock therefore outlives the host that started it, and restarts only when no writable
 * session is left.
 *
 * Each session writes a sample of the clock to its key in ETCD_CLOCKS. That write is also a
 * question, which the oldest writable session answers with a sample. The answer was taken after
 * the question was sent and before the answer arrived, so it bounds the offset from both sides. The
 * host changes its offset only if that is outside those bounds. Source: Cristian,
 * "Probabilistic clock synchronization", 1989.
 *
 * Invariants:
 * - After an answer, the clock differs from the oldest session's by at most the round trip of
 *   the question, plus the drift of the monotonic clocks until the next question.
 * - Every writable host that has the time answers a new session, because the oldest may have
 *   died.
 * - Unanswered questions: A session's existence does not show that its sample is recent, because
 *   etcd revives all leases when it restarts or is restored. If no host answers, a sample from
 *   the same boot gives the exact time, and a clock within a period and a lease of the oldest
 *   session's sample is kept. Otherwise the new session waits until a host answers, or until the
 *   writable sessions that are older or have the time have all ended.
 * - Publishing the time: A session has the time only once it has published it, and that write
 *   fails if the session that gave the time has ended. A host that sees no session with the time
 *   can therefore restart the clock, however slow the others are. The exception is a full etcd,
 *   which accepts no sample.
 * - A mount whose wall clock is far ahead of etcd's may follow the clock, but stops rather than
 *   start it.
 * - A read-only session gives the time to nobody, and follows the oldest writable session even
 *   if that is younger.
 * - Hosts without a session: A host that may only read cannot ask. It takes the newest sample of any
 *   writable session for the present time, but only if its own reads prove that the sample is recent.
 *   Any other sample, such as one from a reload or from the backlog of a watch, may be a dead writer's
 *   last, and is only a lower bound. Until the first recent sample, the host follows its wall clock.
 *   If that is ahead of the newest sample by more than a period and a lease, the mount waits for the
 *   next sample or the session's end.
 *
 * Threading: only the environment's thread (env.h) may call these functions, except that any thread
 * may call etcd_store_clock_now_ns and etcd_store_clock_offset_us. None of them blocks. Failed writes
 * are repeated.
 */
#pragma once

#include "cluster/etcd/session/session.h"

typedef struct {
  EtcdSession *session;
  /* How far the wall clock was ahead of etcd's at the mount, or 0. The owner sets this field. */
  gint64 wall_lead_s;

  /* The remaining fields are private to store_clock.c. */
  _Atomic gint64 offset_us; /* The store's time minus the monotonic time. */
  /* FALSE while a new session waits for an answer. The clock then continues from the host's previous
   * session or from its wall clock, and no commit may depend on it. */
  gboolean is_set;
  gboolean was_set;   /* This host has had the time. */
  gboolean is_full;   /* etcd has refused the session's last sample for lack of space. */
  guint64 awaited;    /* See etcd_store_clock_awaited. */
  guint64 session_id; /* The session to which `is_set` applies. */
  gint64 joined_us;   /* When that session was established. */
  /* The last write of the session's key that etcd has confirmed: when it was sent, and its revision,
   * which is 0 before the first one. A host that may only read notes a recent read here. */
  gint64 asked_us, asked_revision;
  /* The last commit that the host saw while its session had the time, and the wall-clock time minus
   * the monotonic time in that session's last sample. They show a later session whether it may
   * continue with `offset_us`. */
  gint64 seen_head, wall_offset_us;
  /* A host that may only read has seen a recent sample. Until then, it keeps its wall clock's offset in
   * `wall_offset_us`. */
  gboolean has_observed;
  gint64 look_us; /* When to compare the samples again. */
  EtcdFuture *future;
} EtcdStoreClock;

/* Initializes the clock from the wall clock. `session` is borrowed. */
void etcd_store_clock_init(EtcdStoreClock *clock, EtcdSession *session);
void etcd_store_clock_clear(EtcdStoreClock *clock);
/* Notes watch events that the mirror has applied. `events` is NULL after a reload. */
void etcd_store_clock_follow(EtcdStoreClock *clock, const GArray *events);
/* Adjusts the clock to the samples in the mirror, and writes this session's sample when needed. */
void etcd_store_clock_step(EtcdStoreClock *clock);

/* Returns the store's time in nanoseconds since 1970. */
gint64 etcd_store_clock_now_ns(const EtcdStoreClock *clock);
/* Returns the store's time minus the monotonic time. It changes when the clock is corrected. */
gint64 etcd_store_clock_offset_us(const EtcdStoreClock *clock);
/* Returns TRUE if the host has a session, and that session has learned the store's time. */
gboolean etcd_store_clock_is_known(const EtcdStoreClock *clock);
/* Returns FALSE while a new session, or a host that may only read, is finding out the time.
 * If etcd is too full for that, the host
 * may read with an estimate, and the result is TRUE. */
gboolean etcd_store_clock_is_ready(const EtcdStoreClock *clock);
/* Returns a session that must answer or end before this host can learn the time (see "Unanswered
 * questions" above), or 0 if there is none. */
guint64 etcd_store_clock_awaited(const EtcdStoreClock *clock);
/* Returns by how many milliseconds the wall clock of `session` is ahead of the store's clock, or 0
 * if that session has not said. */
gint64 etcd_store_clock_skew_ms(const EtcdStoreClock *clock, guint64 session);
