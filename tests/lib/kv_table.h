/* kv_table.h - an in-memory implementation of kv.h that several simulated hosts can share.
 *
 * Like etcd, the table uses optimistic concurrency instead of locks. A host performs one read
 * per step. At commit time the table validates all reads against its current state, and after a
 * conflict the rule runs again. The caller drives each step, and so controls how hosts
 * interleave and how long each is delayed.
 *
 * Only one thread may use a table at a time. Errors are reported in the status of each request.
 */
#pragma once

#include "cluster/kv.h"

typedef struct KvTable KvTable;
typedef struct KvCall KvCall;

typedef struct {
  /* The last timestamp that this host issued. The clocks of different hosts need not agree. */
  guint64 clock;
} KvHost;

typedef enum {
  KV_FAULT_NONE,
  KV_FAULT_REFUSED,      /* The step has no effect and fails with QFS_NO_QUORUM. */
  KV_FAULT_REQUEST_LOST, /* The step has no effect and fails with QFS_UNKNOWN. */
  KV_FAULT_ANSWER_LOST,  /* The step takes effect but fails with QFS_UNKNOWN. */
} KvFault;

typedef enum {
  KV_STEP_READ,     /* The step performed a read, and the call continues. */
  KV_STEP_CONFLICT, /* A read was out of date at commit time, and the call restarts. */
  KV_STEP_DECIDED,  /* The call is complete, and this step applied kv_call_decision. */
  KV_STEP_FAILED,   /* The call has ended without any effect. */
} KvStep;

KvTable *kv_table_new(void);
void kv_table_free(KvTable *table);

/* Starts a call for `request`, which must be of a type that a rule in files.h decides. The
 * request is borrowed, and its outputs are set when the call ends. Free the call with
 * kv_call_free. */
KvCall *kv_call_new(KvTable *table, KvHost *host, QfsRequest *request);
/* Performs one round trip from the host to the table, with the injected `fault`. */
KvStep kv_call_step(KvCall *call, KvFault fault);
/* Returns the transaction that the rule produced in the latest step. The call owns it. */
const QfsTxn *kv_call_decision(const KvCall *call);
void kv_call_free(KvCall *call);

/* Serves a request of any type to completion, without faults and without calling its `done`
 * callback. After a large value is changed in place, its previous version cannot be read, even
 * if it is pinned. SEEK never finds a hole. */
void kv_table_serve(KvTable *table, KvHost *host, QfsRequest *request);

/* These functions behave like the QfsEngineOps members of the same names. */
void kv_table_pin(KvTable *table, QfsObjectId object);
void kv_table_unpin(KvTable *table, QfsObjectId object);
void kv_table_discard(KvTable *table, QfsObjectId object);

/* Accessors for assertions. kv_table_records returns the table's own tree from key to QfsRecord,
 * including tombstones. kv_table_objects returns the number of objects whose chunks are stored. */
GTree *kv_table_records(const KvTable *table);
guint kv_table_objects(const KvTable *table);
