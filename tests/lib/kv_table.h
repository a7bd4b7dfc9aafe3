/* kv_table.h - kv.h as a table in memory, which several hosts share.
 *
 * The table locks nothing, as etcd does not. A host reads one answer at a time. At the commit the
 * table compares all answers with its present state; after a conflict the rule runs again. The
 * caller takes each step, and so decides how hosts interleave and how long each is delayed.
 *
 * Threading: one thread at a time.
 */
#pragma once

#include "cluster/kv.h"

G_BEGIN_DECLS

typedef struct KvTable KvTable;
typedef struct KvCall KvCall;

typedef struct {
  guint64 clock; /* the last timestamp that it gave; clocks of hosts need not agree */
} KvHost;

typedef enum {
  KV_FAULT_NONE,
  KV_FAULT_REFUSED,      /* QFS_NO_QUORUM, and nothing happens */
  KV_FAULT_REQUEST_LOST, /* QFS_UNKNOWN, and nothing happens */
  KV_FAULT_ANSWER_LOST,  /* QFS_UNKNOWN, although the step is taken */
} KvFault;

typedef enum {
  KV_STEP_READ,     /* the call goes on */
  KV_STEP_CONFLICT, /* the call begins again */
  KV_STEP_DECIDED,  /* the call is over, and kv_call_decision took effect in this step */
  KV_STEP_FAILED,   /* the call is over without an effect */
} KvStep;

KvTable *kv_table_new(void);
void kv_table_free(KvTable *table);

/* A request that has a rule (files.h); borrowed. It has its outputs when the call is over. */
KvCall *kv_call_new(KvTable *table, KvHost *host, QfsRequest *request);
/* One round trip from the host to the table. */
KvStep kv_call_step(KvCall *call, KvFault fault);
const QfsTxn *kv_call_decision(const KvCall *call);
void kv_call_free(KvCall *call);

/* Any request, in one go and without faults; `done` is not called. A long value that is changed in
 * place can't be read in its former version, pinned or not. SEEK finds no holes. */
void kv_table_serve(KvTable *table, KvHost *host, QfsRequest *request);

/* As in QfsEngineOps. */
guint64 kv_table_number(KvTable *table);
void kv_table_pin(KvTable *table, QfsObjectId object);
void kv_table_unpin(KvTable *table, QfsObjectId object);
void kv_table_discard(KvTable *table, QfsObjectId object);

/* For checks: key -> QfsRecord, with tombstones, borrowed; and how many objects have chunks
 * kept. */
GTree *kv_table_records(const KvTable *table);
guint kv_table_objects(const KvTable *table);

G_END_DECLS
