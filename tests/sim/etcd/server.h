/* server.h - an in-memory model of etcd with transactions, leases, compaction and a quota.
 *
 * The server keeps all revisions for the checks in check_hosts.c, but refuses hosts access to
 * compacted revisions. It reports failures in the outcome of an EtcdReply. A transaction that
 * etcd would reject as malformed aborts the process. The server is used on one thread.
 */
#pragma once

#include "cluster/etcd/protocol/format.h"

typedef struct {
  gint64 revision, compacted;
  gint64 freed;        /* The value of `compacted` at the last write. */
  guint64 quota_bytes; /* The quota that hosts are told, or 0 if they cannot measure the size. */
  guint64 peak_bytes;  /* The largest size during a compaction. Requires `quota_bytes`. */
  gsize put_bytes_max; /* The limit on the values that one transaction puts, or 0 for none. */
  gboolean is_full;
  gboolean denies_compaction; /* Hosts may not compact, as with authentication in etcd 3.5. */
  /* If TRUE, the next put is applied but answered with ETCD_NO_SPACE, and the server becomes
   * full. */
  gboolean is_filling;
  GPtrArray *history; /* The events of each revision, as arrays from etcd_rows_new. */
  GTree *keys;        /* Maps each key to the array of its versions. */
  GArray *leases;
} Server;

/* The value of ETCD_FORMAT_KEY in a new server. */
#define SERVER_FORMAT "quorumfs " G_STRINGIFY(ETCD_FORMAT) " 3f2b8c1e-5d47-4a90-b6e3-7c0d9a1f4e28"

/* Returns a server with an empty store, which consists of ETCD_FORMAT_KEY. */
Server *server_new(void);
/* Returns a new server with the keys and leases of `server`, as a restored snapshot has. If `bump`
 * is not 0, the revision is raised by that number and the history is compacted. */
Server *server_restore(const Server *server, guint bump);
void server_free(Server *server);

/* Executes a transaction. The caller releases the `ranges` array of the reply. */
EtcdReply server_txn(Server *server, const EtcdTxn *txn);
/* Creates a lease that expires after `ttl_s` seconds. Fails with ETCD_NO_SPACE if the server is
 * full. */
EtcdReply server_grant(Server *server, gint64 ttl_s, gint64 now_us);
/* Extends a lease by its time to live. Fails with ETCD_NOT_FOUND if the lease has ended. */
EtcdReply server_renew(Server *server, gint64 lease, gint64 now_us);
/* Ends a lease and deletes the keys that are attached to it. */
EtcdReply server_revoke(Server *server, gint64 lease);
/* Gives every lease that has not been revoked its full time to live, as etcd does when it starts. */
void server_revive(Server *server, gint64 now_us);
/* Revokes all leases that have expired by `now_us`. */
void server_expire(Server *server, gint64 now_us);

/* Compacts the history up to `revision`. As in etcd, the values that were written directly before
 * and after a removed one briefly exist twice. */
void server_compact(Server *server, gint64 revision);
/* Returns the size of all keys and of their history. As in etcd, the space that a compaction has
 * freed is counted only after the next write. */
guint64 server_used_bytes(const Server *server);

/* Returns the value of `key` at `revision`, or NULL if the key was absent. The server owns the
 * value. */
GBytes *server_value(const Server *server, const char *key, gint64 revision);
/* Returns a new array with the rows that had the key prefix `table` at `revision`. */
GArray *server_rows(const Server *server, const char *table, gint64 revision);
/* Returns a new array with the events of `revision` whose keys have the prefix `table`. */
GArray *server_events(const Server *server, const char *table, gint64 revision);
