/* txn.h - a transaction of etcd and its reply, as plain data.
 *
 * Keys are strings without the store's prefix. A range is [key, end); without `end` it is one key.
 * Source: etcd's API v3, KV.Txn. Threading: one thread at a time uses an object.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* etcd's default limit for the comparisons, and for the operations of each branch. */
#define ETCD_OPS_MAX 128

typedef enum {
  ETCD_REVISION_IS,    /* mod_revision; that of an absent key, or of an empty range, is 0 */
  ETCD_REVISION_BELOW, /* of a range: of each of its keys */
  ETCD_VALUE_IS,       /* never true of an absent key */
  ETCD_VALUE_BELOW,    /* by memcmp; never true of an absent key */
} EtcdTest;

typedef struct {
  EtcdTest test;
  char *key, *end;
  gint64 revision;
  GBytes *value;
} EtcdCompare;

typedef struct {
  enum { ETCD_GET, ETCD_PUT, ETCD_DELETE } kind;
  char *key, *end;
  GBytes *value;      /* PUT */
  gint64 lease;       /* PUT; 0: none */
  guint limit;        /* GET; 0: none */
  gint64 revision;    /* GET: as it was then; 0: now */
  gboolean keys_only; /* GET */
} EtcdOp;

typedef struct {
  GArray *compares;         /* EtcdCompare */
  GArray *then, *otherwise; /* EtcdOp */
} EtcdTxn;

EtcdTxn *etcd_txn_new(void);
void etcd_txn_free(EtcdTxn *txn); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(EtcdTxn, etcd_txn_free)
gboolean etcd_txn_writes(const EtcdTxn *txn);

/* These copy keys and take values over. A result is valid until the next call. */
void etcd_if_revision(EtcdTxn *txn, EtcdTest test, const char *key, const char *end,
                      gint64 revision);
void etcd_if_value(EtcdTxn *txn, EtcdTest test, const char *key, GBytes *value);
EtcdOp *etcd_get(GArray *ops, const char *key, const char *end);
EtcdOp *etcd_put(GArray *ops, const char *key, GBytes *value);
void etcd_delete(GArray *ops, const char *key, const char *end);

typedef enum {
  ETCD_OK,
  ETCD_REFUSED,   /* certainly nothing was done: no connection, no leader, no permission */
  ETCD_UNKNOWN,   /* no reply: it was done, or is done later, or never */
  ETCD_NO_SPACE,  /* the transaction that crossed the quota may have been done all the same */
  ETCD_TOO_BIG,   /* nothing was done */
  ETCD_COMPACTED, /* the revision is not kept any more */
  ETCD_NOT_FOUND, /* the lease has ended, or the piece is absent; nothing was done */
} EtcdOutcome;

typedef struct {
  char *key;
  GBytes *value;   /* in an event NULL: the key was deleted */
  GBytes *before;  /* of an event; NULL: the key was absent */
  gint64 revision; /* mod_revision */
  gint64 version;  /* puts since the key was created */
} EtcdRow;

GArray *etcd_rows_new(void); /* of EtcdRow; it owns what they point to */

typedef struct {
  EtcdOutcome outcome;
  const char *reason; /* unless ETCD_OK: one line without secrets */
  gboolean succeeded; /* all comparisons held */
  gint64 revision;    /* of etcd, after the transaction */
  GPtrArray *ranges;  /* the rows of each GET of the branch that ran, in order: etcd_rows_new */
  gint64 lease, ttl_s;
  GBytes *data;     /* of a piece */
  GPtrArray *names; /* of pieces */
} EtcdReply;

/* The reply is borrowed. Its arrays and bytes may be referenced. */
typedef void (*EtcdDone)(const EtcdReply *reply, gpointer user_data);

G_END_DECLS
