/* env.h - the environment through which a host accesses clocks, etcd and the object store.
 *
 * The real implementation uses sockets (runtime/), and the simulator uses tables in memory.
 *
 * The environment guarantees:
 * - Each `done` callback is called exactly once, within a deadline, and never before the
 *   function that started the request has returned.
 * - A transaction that writes is resent only if the previous attempt certainly had no
 *   effect.
 * - Reads are linearizable.
 * - In an encrypted store, values and blobs are encrypted below this interface. A condition may
 *   compare only the values that client/cipher.c leaves in plain text.
 *
 * Errors: every reply carries an EtcdOutcome (txn.h).
 *
 * Threading: one thread, called the environment's thread, makes all calls and runs all
 * callbacks. No call blocks. Any thread may read the clocks.
 */
#pragma once

#include "cluster/etcd/protocol/txn.h"

/* The status reports a failed upload or download for this long, because an idle host cannot tell
 * whether the bucket works again. The example alert rules wait longer than this, so a single
 * failure raises no alert. */
#define ETCD_BUCKET_FAULT_US (45 * G_USEC_PER_SEC)

/* Receives the output of a watch. With ETCD_OK, `events` is a borrowed array of EtcdRow with all
 * events of the next revision that has any. Every other outcome ends the watch. ETCD_COMPACTED
 * means that events or their previous values were lost to compaction. */
typedef void (*EtcdWatchFunc)(EtcdOutcome outcome, const GArray *events, gpointer user_data);

/* A measurement of etcd's database, which all clients of the cluster share. */
typedef struct {
  guint64 used_bytes;  /* The size without free pages. It includes the uncompacted history. */
  guint64 quota_bytes; /* The limit on the size, or 0 if it is unknown. */
  gint64 measured_us;  /* The time of the measurement, or 0 if etcd does not reveal its size. */
  gboolean has_alarm;  /* etcd has raised its NOSPACE alarm. */
  gboolean denies_compaction; /* etcd has denied this host's last request to compact. */
} EtcdUsage;

typedef struct EtcdEnv EtcdEnv;
struct EtcdEnv {
  /* Size limit for each of the host's two caches (keys and chunks). 0 selects the default. */
  gsize cache_bytes;
  /* Identifies the monotonic clock. Hosts with the same number, unless it is 0, read the same time. */
  guint64 clock_id;

  gint64 (*now_us)(EtcdEnv *env); /* Returns the monotonic time, like qfs_boottime_us. */
  gint64 (*wall_ns)(EtcdEnv *env);

  /* Hashes a digest of content with the store's key, so that it can be part of a name. This operation
   * is NULL if the store is not encrypted. */
  guint64 (*conceal)(EtcdEnv *env, guint64 digest);

  /* Sends a transaction to etcd, and takes ownership of `txn`. */
  void (*txn)(EtcdEnv *env, EtcdTxn *txn, EtcdDone done, gpointer user_data);
  /* Watches the keys in [key, end), starting at `revision`. Any earlier watch is cancelled, and
   * its callback is not called again. */
  void (*watch)(EtcdEnv *env, const char *key, const char *end, gint64 revision, EtcdWatchFunc func,
                gpointer user_data);
  /* Creates an etcd lease. The reply contains `ttl_s` and the ID `lease`, a positive number that
   * etcd never reuses. */
  void (*grant)(EtcdEnv *env, guint ttl_s, EtcdDone done, gpointer user_data);
  /* Renews an etcd lease. The reply contains `ttl_s`, or is ETCD_NOT_FOUND if the lease has
   * ended. */
  void (*renew)(EtcdEnv *env, gint64 lease, EtcdDone done, gpointer user_data);
  void (*revoke)(EtcdEnv *env, gint64 lease, EtcdDone done, gpointer user_data);
  void (*compact)(EtcdEnv *env, gint64 revision, EtcdDone done, gpointer user_data);
  /* Returns the newest measurement of etcd's database. If that is older than `age_max_us`, starts
   * another one, which a later call returns. */
  EtcdUsage (*usage)(EtcdEnv *env, gint64 age_max_us);

  /* The following operations access the object store, and are all NULL if none is configured.
   * Object names consist of the characters [0-9a-z/-] and are copied. Failed requests are retried
   * until the store's timeout, which is safe because a blob's content never changes. Any number
   * of requests may be in flight. */
  void (*blob_put)(EtcdEnv *env, const char *name, GBytes *data, EtcdDone done, gpointer user_data);
  /* Reads a byte range of a blob. The reply contains `data`, which is short if the blob ends
   * early, or is ETCD_NOT_FOUND. */
  void (*blob_get)(EtcdEnv *env, const char *name, gsize offset, gsize length, EtcdDone done,
                   gpointer user_data);
  /* Deletes a blob. Deleting a blob that does not exist also yields ETCD_OK. */
  void (*blob_delete)(EtcdEnv *env, const char *name, EtcdDone done, gpointer user_data);
  /* Lists one page of the blob names that begin with `prefix`, in order, starting after `after`
   * (from the beginning if NULL). An empty `names` array in the reply marks the end of the
   * listing. ETCD_NOT_FOUND means that the bucket is not the store's. The first page of the
   * claims is refused while the bucket lacks the store's marker. */
  void (*blob_list)(EtcdEnv *env, const char *prefix, const char *after, EtcdDone done,
                    gpointer user_data);
};
