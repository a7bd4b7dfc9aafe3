/* env.h - all that a host may ask of the world: clocks, etcd, and an object store.
 *
 * The product has sockets behind it (runtime/), the simulator has tables in memory.
 *
 *  E1. Each `done` is called once, never before its call has returned, and within a deadline.
 *  E2. A transaction that writes is sent again only if it certainly did nothing.
 *  E3. Reads are linearizable.
 *
 * Threading: one thread makes all calls and gets all callbacks. Any thread may read the clocks.
 */
#pragma once

#include "cluster/etcd/protocol/txn.h"

G_BEGIN_DECLS

/* ETCD_OK: `events` (EtcdRow, borrowed) are all those of the next revision that has any. Any other
 * outcome ends the watch. ETCD_COMPACTED: events, or their `before`, are lost. */
typedef void (*EtcdWatchFunc)(EtcdOutcome outcome, const GArray *events, gpointer user_data);

typedef struct EtcdEnv EtcdEnv;
struct EtcdEnv {
  gsize cache_bytes; /* of each of the host's two caches; 0: the default */

  gint64 (*now_us)(EtcdEnv *env); /* qfs_boottime_us */
  gint64 (*wall_ns)(EtcdEnv *env);

  /* Takes `txn` over. */
  void (*txn)(EtcdEnv *env, EtcdTxn *txn, EtcdDone done, gpointer user_data);
  /* Watches [key, end) from `revision` on. An earlier watch ends, and calls nothing any more. */
  void (*watch)(EtcdEnv *env, const char *key, const char *end, gint64 revision, EtcdWatchFunc func,
                gpointer user_data);
  /* Replies with `lease`, a positive number that etcd never gives again, and `ttl_s`. */
  void (*grant)(EtcdEnv *env, guint ttl_s, EtcdDone done, gpointer user_data);
  /* Replies with `ttl_s`, or ETCD_NOT_FOUND. */
  void (*renew)(EtcdEnv *env, gint64 lease, EtcdDone done, gpointer user_data);
  void (*revoke)(EtcdEnv *env, gint64 lease, EtcdDone done, gpointer user_data);
  void (*compact)(EtcdEnv *env, gint64 revision, EtcdDone done, gpointer user_data);

  /* The object store; all NULL without one. Names are of [0-9a-f/-], and are copied. A name never
   * gets other bytes, so these requests are repeated until the store's timeout. Any number of them
   * may be under way. */
  void (*piece_put)(EtcdEnv *env, const char *name, GBytes *data, EtcdDone done,
                    gpointer user_data);
  /* Replies with `data`, which is shorter where the piece is; or ETCD_NOT_FOUND. */
  void (*piece_get)(EtcdEnv *env, const char *name, gsize offset, gsize length, EtcdDone done,
                    gpointer user_data);
  /* ETCD_OK also for an absent piece. */
  void (*piece_delete)(EtcdEnv *env, const char *name, EtcdDone done, gpointer user_data);
  /* Replies with `names`: some of those that begin with `prefix`, in order, from the first after
   * `after` (NULL: from the first of all). None: there are no more. */
  void (*piece_list)(EtcdEnv *env, const char *prefix, const char *after, EtcdDone done,
                     gpointer user_data);
};

G_END_DECLS
