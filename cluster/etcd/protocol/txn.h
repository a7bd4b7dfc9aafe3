/* txn.h - an etcd transaction and its reply, as plain data structures.
 *
 * Keys are strings without the store's prefix. Only a condition can name a key outside the store,
 * which it gives in full, beginning with "/". A range is [key, end), or the single key `key` if
 * `end` is NULL. Source: KV.Txn in etcd's API v3.
 *
 * Threading: only one thread at a time may use an object. These functions do no I/O.
 */
#pragma once

#include <glib.h>

/* etcd's default limit on the number of comparisons in a transaction, and on the number of
 * operations in each branch. */
#define ETCD_OPS_MAX 128
/* A branch may contain transactions, each of which has what the outer one leaves of ETCD_OPS_MAX.
 * With at most ETCD_NESTED_COMPARES_MAX conditions, there is room for ETCD_NESTED_OPS_MAX operations. */
#define ETCD_NESTED_COMPARES_MAX 119
#define ETCD_NESTED_OPS_MAX 1024
/* etcd's default limit on the size of a request. */
#define ETCD_REQUEST_BYTES_MAX (1536 * 1024)
/* The bytes that encryption adds to a value (client/cipher.h). */
#define ETCD_CIPHER_BYTES 32

typedef enum {
  /* The key's mod_revision equals the given revision. An absent key or an empty range has
   * revision 0. */
  ETCD_REVISION_IS,
  /* The mod_revision of the key, or of every key in the range, is less than the given revision. */
  ETCD_REVISION_BELOW,
  ETCD_REVISION_ABOVE, /* The key's mod_revision is greater than the given revision. */
  ETCD_VALUE_IS,       /* The key exists and has the given value. */
  ETCD_VALUE_BELOW, /* The key exists and its value is less than the given value in memcmp order. */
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
  GBytes *value;       /* The value that a PUT stores. */
  gint64 lease;        /* The lease to which a PUT attaches the key, or 0 for none. */
  guint limit;         /* Maximum number of rows that a GET returns, or 0 for no limit. */
  gint64 revision;     /* The revision at which a GET reads, or 0 for the current one. */
  gboolean keys_only;  /* A GET returns only keys, without their values. */
  gboolean count_only; /* A GET returns no rows, and only adds to the `count` of the reply. */
} EtcdOp;

typedef struct {
  GArray *compares; /* The conditions of the transaction (EtcdCompare). */
  /* `then` holds the operations (EtcdOp) that run if all conditions hold, and `otherwise` holds
   * those that run if any condition fails. */
  GArray *then, *otherwise;
  gboolean may_nest; /* `then` has no GET, and may have ETCD_NESTED_OPS_MAX operations. */
} EtcdTxn;

/* Creates an empty transaction. */
EtcdTxn *etcd_txn_new(void);
void etcd_txn_free(EtcdTxn *txn); /* Frees a transaction with its keys and values. Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(EtcdTxn, etcd_txn_free)
/* Returns TRUE if either branch of the transaction contains a put or a delete. */
gboolean etcd_txn_writes(const EtcdTxn *txn);

/* Returns the approximate size of the conditions and of `then` in a request to etcd. */
gsize etcd_txn_bytes(const EtcdTxn *txn);

/* Returns how many operations `then` may have. */
static inline guint etcd_txn_ops_max(const EtcdTxn *txn) {
  return txn->may_nest ? ETCD_NESTED_OPS_MAX : ETCD_OPS_MAX;
}

/* The following functions append a condition or an operation to a transaction. They copy keys
 * and take ownership of values. A returned EtcdOp pointer is valid until the next operation is
 * appended. */
void etcd_if_revision(EtcdTxn *txn, EtcdTest test, const char *key, const char *end,
                      gint64 revision);
void etcd_if_value(EtcdTxn *txn, EtcdTest test, const char *key, GBytes *value);
EtcdOp *etcd_get(GArray *ops, const char *key, const char *end);
EtcdOp *etcd_put(GArray *ops, const char *key, GBytes *value);
void etcd_delete(GArray *ops, const char *key, const char *end);

typedef enum {
  ETCD_OK,
  /* The request certainly had no effect, because there was no connection, leader or permission. */
  ETCD_REFUSED,
  /* No reply arrived. The request may have been applied, may be applied later, or may never be. */
  ETCD_UNKNOWN,
  /* etcd's quota is exhausted. The transaction that crossed the quota may have been applied
   * anyway. */
  ETCD_NO_SPACE,
  ETCD_TOO_BIG,   /* The request exceeds a size limit and had no effect. */
  ETCD_COMPACTED, /* The requested revision has been compacted away. */
  ETCD_NOT_FOUND, /* The lease has ended or the blob does not exist. The request had no effect. */
} EtcdOutcome;

typedef struct {
  char *key;
  GBytes *value;   /* The key's value. In a watch event, NULL means that the key was deleted. */
  GBytes *before;  /* In a watch event, the previous value, or NULL if the key was absent. */
  gint64 revision; /* The revision that last modified the key (mod_revision). */
  gint64 version;  /* Number of times that the key has been written since it was created. */
} EtcdRow;

/* Creates an empty array of EtcdRow that owns the keys and values of its rows. */
GArray *etcd_rows_new(void);

typedef struct {
  EtcdOutcome outcome;
  const char *reason; /* A one-line error message without secrets, unless the outcome is ETCD_OK. */
  gboolean is_denied; /* The request has failed because the etcd user lacks a right. */
  gboolean succeeded; /* All conditions of the transaction held. */
  gint64 revision;    /* etcd's revision after the transaction. */
  GPtrArray *ranges;  /* One array of EtcdRow for each GET in the branch that ran, in order. */
  guint64 count;      /* The number of keys in the ranges of those GETs, whatever their limits. */
  gint64 lease, ttl_s;
  GBytes *data;     /* The bytes read from a blob in the object store. */
  GPtrArray *names; /* The blob names returned by a listing of the object store. */
} EtcdReply;

/* Receives the reply to a request. The reply is borrowed, but the callee may take references to
 * its arrays and bytes. */
typedef void (*EtcdDone)(const EtcdReply *reply, gpointer user_data);
