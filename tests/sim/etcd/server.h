/* server.h - etcd as a table in memory: transactions, history, leases, compaction, a quota.
 *
 * It keeps all history for the judge, and refuses hosts what is compacted. It ends the process at a
 * transaction that etcd would refuse as malformed.
 */
#pragma once

#include "cluster/etcd/protocol/txn.h"

typedef struct {
  gint64 revision, compacted;
  gboolean is_full;
  gboolean is_filling; /* the next put is done, and is answered ETCD_NO_SPACE all the same */
  GPtrArray *history;  /* by revision: its events, etcd_rows_new */
  GTree *keys;         /* key -> its versions */
  GArray *leases;
} Server;

Server *server_new(void);
void server_free(Server *server);

/* The caller unreferences `ranges` of the reply. */
EtcdReply server_txn(Server *server, const EtcdTxn *txn);
EtcdReply server_grant(Server *server, gint64 ttl_s, gint64 now_us);
EtcdReply server_renew(Server *server, gint64 lease, gint64 now_us);
EtcdReply server_revoke(Server *server, gint64 lease);
void server_expire(Server *server, gint64 now_us);

/* The value at `revision`, borrowed; NULL: absent. */
GBytes *server_value(const Server *server, const char *key, gint64 revision);
/* The rows of a table at `revision`; a new array. */
GArray *server_rows(const Server *server, const char *table, gint64 revision);
/* The events of `revision` in a table; a new array. */
GArray *server_events(const Server *server, const char *table, gint64 revision);
