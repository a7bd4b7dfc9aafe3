/* kv.h - the door between the rules of files and an engine: transactions on ordered keys.
 *
 * A rule (cluster/files/) says what a request means. It reads through a transaction, and leaves its
 * decision there: records to write, events for watchers, and the answer. An engine makes the
 * decision true, or does nothing. Rules know no nodes, locks or messages. Engines know no rename.
 *
 * A rule never waits. A question that the engine cannot answer at once returns FALSE, and the rule
 * returns without touching anything. The engine runs the rule again from its beginning when it has
 * the answer, and whenever an earlier answer has become wrong. So one engine can lock what is read
 * (replicas/requests/transaction.c), and another can compare it at the commit
 * (etcd/requests/transaction.c). Source: the retry loop of FoundationDB's transactions.
 *
 * An engine promises:
 *  T1. All answers to the last run of the rule hold at one moment, and the writes happen then.
 *  T2. All writes of a transaction happen, or none does. QFS_NO_QUORUM and QFS_NO_SPACE mean none;
 *      QFS_UNKNOWN may mean either.
 *  T3. A rule may be shown a version that is not acknowledged yet, so that appends follow each
 *      other without waiting. A decision without events counts only when that version is
 *      acknowledged.
 *  T4. Chunks are stored before the record that names them, and go when no record names them.
 *  T5. Watchers are told the events once, when the writes are acknowledged, before the answer.
 *
 * A rule promises:
 *  T6. It changes nothing but the transaction.
 *  T7. It asks in one order, so that locks cannot deadlock: names, the files that those lead to,
 *      the directory that it enters, the directory that is to be empty, ancestors. Questions with
 *      QFS_HOLD_NOTHING may come at any time.
 *  T8. A record that it writes wins over the version that it read (record.h R2).
 *
 * The past is optional (`has_past`, cluster/retention.h). An engine that has it promises:
 *  T9. A moment shows each transaction that was answered before the moment was asked for, and none
 *      that began after it was made. It shows a transaction whole, or not at all.
 *  T10. At request->moment, `get` answers with the version that the key had then, and always with
 *      the same. Only its time of last reading may be a later one. A version that was lost is
 *      QFS_IO.
 * An engine without answers QFS_UNSUPPORTED.
 *
 * What needs no rule, an engine serves as it is asked (engine.h): a range of keys, the chunks of a
 * version, staged chunks, a sync.
 *
 * Threading: one thread at a time uses a transaction. Nothing blocks.
 */
#pragma once

#include "cluster/change_feed.h"
#include "cluster/request.h"
#include "cluster/value_layout.h"

G_BEGIN_DECLS

#define QFS_TXN_KEYS_MAX 4   /* two names and their files */
#define QFS_TXN_WRITES_MAX 5 /* the same, and the key of a file that is kept without a name */
#define QFS_TXN_EVENTS_MAX 2

typedef struct QfsTxn QfsTxn;

/* What has to stay true of a directory until the commit. */
typedef enum {
  QFS_HOLD_NOTHING,
  QFS_HOLD_EXISTS, /* it is not removed; one directory a transaction */
  QFS_HOLD_PARENT, /* it is not moved into another directory */
} QfsHold;

/* The questions of a rule. FALSE: not now. Records are borrowed until the rule returns. A GET asks
 * `get`, of one key at a time, and `numbered` only, and nothing else asks `numbered`. */
typedef struct {
  /* The newest versions of `n` keys, one or two; a tombstone is one. NULL: the key has none. */
  gboolean (*get)(QfsTxn *txn, const char *const *keys, guint n, const QfsRecord **out);
  /* The file or directory of this number. NULL: there is none. */
  gboolean (*numbered)(QfsTxn *txn, guint64 number, const QfsRecord **out);
  /* The directory of this number. NULL: there is none, or it is the root and has no record yet. */
  gboolean (*directory)(QfsTxn *txn, guint64 number, QfsHold hold, const QfsRecord **out);
  /* Has the directory of this number nothing but tombstones? One directory a transaction. */
  gboolean (*is_empty)(QfsTxn *txn, guint64 number, gboolean *out);
  /* A timestamp of this host's clock, greater than all that it gave before. */
  gboolean (*timestamp)(QfsTxn *txn, guint64 *out);
  /* A number that no file ever had. */
  gboolean (*number)(QfsTxn *txn, guint64 *out);
  /* The wall clock, in nanoseconds since 1970. */
  gint64 (*wall_ns)(QfsTxn *txn);
  /* Makes `object` and `spans` of `record` name the chunks of txn->plan too. A record without an
   * object gets a new one. Without a plan the object is a staged one. */
  void (*name_chunks)(QfsTxn *txn, QfsRecord *record, const QfsRecord *base);
  gboolean has_past; /* T10 */
} QfsTxnOps;

typedef struct {
  QfsRecord *base; /* the version that it replaces; NULL: none */
  QfsRecord *record;
} QfsTxnWrite;

struct QfsTxn {
  const QfsTxnOps *ops;
  const QfsRequest *request; /* valid while the rule runs */

  /* The decision. The transaction owns all of it. */
  QfsStatus status; /* other than QFS_OK: there are no writes */
  guint n_writes, n_events;
  QfsTxnWrite writes[QFS_TXN_WRITES_MAX];
  QfsChange events[QFS_TXN_EVENTS_MAX];
  QfsPlan *plan;       /* the chunks of the only write; the engine then counts its holes. Or NULL */
  gboolean is_durable; /* answer when the writes are on stable storage */
  gboolean is_promised; /* the write may take the space that full disks keep in reserve */
  gboolean confirms;    /* no write, but `record` has to be as safe as a write would have been */

  /* The answer: outputs of QfsRequest. */
  QfsRecord *record, *replaced;
  gboolean superseded;
  guint64 superseded_by, offset;
};

/* ---- for rules ---- */

static inline gboolean qfs_txn_get(QfsTxn *txn, const char *key, const QfsRecord **out) {
  return txn->ops->get(txn, &key, 1, out);
}
/* Writes `record`, which is taken over and returned as borrowed. `base` is what `get` told of its
 * key, or NULL if the key is new and nobody else can know it. */
QfsRecord *qfs_txn_put(QfsTxn *txn, const QfsRecord *base, QfsRecord *record);
/* Adds an event; the arguments are those of QfsChange, and are copied. */
void qfs_txn_tell(QfsTxn *txn, QfsChangeKind kind, const QfsRecord *record, const char *former_key);
/* Sets the records of the answer, once; either may be NULL. */
void qfs_txn_answer(QfsTxn *txn, const QfsRecord *record, const QfsRecord *replaced);
/* Ends the request with `status`. Returns FALSE, as a question does that stops the rule. */
static inline gboolean qfs_txn_refuse(QfsTxn *txn, QfsStatus status) {
  txn->status = status;
  return FALSE;
}

/* ---- for engines ---- */

/* Forgets the decision: before each run of the rule, and with a NULL `request` at the end. */
void qfs_txn_reset(QfsTxn *txn, const QfsRequest *request);
/* Gives the request its outputs, but for the status. */
void qfs_txn_fill_in(const QfsTxn *txn, QfsRequest *request);
/* The written record that names the object; NULL: none does. */
const QfsRecord *qfs_txn_owner_of(const QfsTxn *txn, QfsObjectId object);
/* T4. Does write `i` replace the last record that names the object of its base? */
gboolean qfs_txn_drops_object(const QfsTxn *txn, guint i);

G_END_DECLS
