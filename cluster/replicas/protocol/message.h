/* message.h - what coordinator and nodes say to each other.
 *
 * Requests carry whole state and are idempotent: a lost one is sent again, a repeated one is
 * answered like the first. A node answers each request by one reply with the same type, cookie and
 * incarnation. Links may lose, repeat, delay and (in the simulator) reorder; the coordinator relies
 * on none of it.
 *
 * Ownership: a message belongs to whoever holds it; send and reply take it over. Arrays in it are
 * shared by reference count between the messages to several nodes, and never change.
 */
#pragma once

#include "cluster/status.h"
#include "storage/replica.h"

G_BEGIN_DECLS

typedef enum {
  QFS_MESSAGE_HELLO, /* -> meta: what the node is and remembers; aside; more: that is new */
  /* id: an epoch; older ones are refused from now on, durably. With `force` it is the replica's
   * generation, too: what it holds is believed */
  QFS_MESSAGE_PROMISE,
  /* view; mark, settled, ceiling, numbers, rested, woken as SYNC: durable before the reply */
  QFS_MESSAGE_VIEW,
  QFS_MESSAGE_APPLY,  /* records (LWW; `force` replaces whatever is there) */
  QFS_MESSAGE_CHUNKS, /* chunks */
  QFS_MESSAGE_INTENT, /* id, records: the batch is durable as an intent, not visible */
  /* id, records: apply these (the node's part); no records: remove the intent */
  QFS_MESSAGE_COMMIT,
  QFS_MESSAGE_DISCARD, /* chunks (data NULL): garbage; see QfsDiscard */
  /* mark, settled, ceiling, numbers, rested, woken (0: leave each): all before is durable -> woken;
   * with a mark also stats */
  QFS_MESSAGE_SYNC,
  QFS_MESSAGE_READ, /* key -> records[0] or none */
  /* chunks[0] (object, index, version: exactly that row) -> chunks[0] or none */
  QFS_MESSAGE_CHUNK_GET,
  QFS_MESSAGE_SCAN_RECORDS, /* after_seq, key, limit -> records, more */
  /* after_seq, chunks[0] or none, limit, with_data, with_count -> chunks, more, n_records,
   * n_chunks */
  QFS_MESSAGE_SCAN_CHUNKS,
  QFS_MESSAGE_INTENTS, /* -> intents: array of QfsIntent */
  /* key, records[0]: the row goes if it is this version, records[1] (or none) takes its place (node
   * not in sync) */
  QFS_MESSAGE_REMOVE,
  /* everything but the metadata goes; mark becomes 0; once per incarnation -> id: epoch. With
   * `quarantine` the replica is quarantined for that reason, not emptied */
  QFS_MESSAGE_WIPE,
  QFS_MESSAGE_SCAN_TOMBSTONES, /* as SCAN_RECORDS, of tombstones only */
  /* records (tombstones), after_seq: what is older than they, of operations up to after_seq, goes;
   * with `force` the tombstones themselves, too */
  QFS_MESSAGE_PURGE,
  /* chunks[0] or none, limit -> chunks in the order of objects, without data; more */
  QFS_MESSAGE_LIST_CHUNKS,
  QFS_MESSAGE_OBJECT_RECORDS, /* chunks (object) -> records that name any of them, without tails */
  QFS_MESSAGE_PING,           /* -> stats */
  /* key -> records[0] or none; or print and bad, if the row is bad; with chunks[0] the same of
   * exactly that chunk row */
  QFS_MESSAGE_INSPECT,
  /* key, print, records[0] or none: takes the place of the bad row that looks so -> more: it did;
   * with chunks[0] (data NULL: none, with `force`: lost) the same of that chunk row, and without a
   * print it takes the place if there is no such row */
  QFS_MESSAGE_REPAIR,
  /* chunks[0] or none, limit: reads and verifies the chunk rows after it -> chunks[0]: the last one
   * (data NULL) or none, bad_rows, limit: rows looked at, more */
  QFS_MESSAGE_VERIFY,
  /* rows after key (NULL: from the first) up to until (NULL: to the last), at most limit, of
   * operations up to after_seq, that in_sync and replicas make it hold -> digests: sums, or with
   * `holders` each row of that set; without, records: one of each directory, without data;
   * bad_rows; limit: rows looked at; more: it got to `until` only. with_data: data is read and
   * verified, too */
  QFS_MESSAGE_DIGEST,
  /* the same of the names of chunk rows after chunks[0] (object none: from the first) up to
   * chunks[1] (or none: to the last) -> more: it got to chunks[0] only, where the rows of an index
   * end. With `holders` all rows, of whatever operation */
  QFS_MESSAGE_DIGEST_CHUNKS,
  QFS_MESSAGE_WAKE, /* woken -> woken */
  /* rows after key up to until, at most limit -> records, without tails; more: it got to `until`
   * only. Bad rows are left out */
  QFS_MESSAGE_WALK,
  /* answered by whoever carries messages to the node, at once and without the node: its process is
   * there, whatever its disk does */
  QFS_MESSAGE_HEARTBEAT,
  QFS_MESSAGE_TYPES,
} QfsMessageType;

typedef enum {
  QFS_DISCARD_OBJECT,  /* all rows of the object */
  QFS_DISCARD_OLDER,   /* rows of (object, index) older than version, from the message's `id` on */
  QFS_DISCARD_VERSION, /* exactly that row */
} QfsDiscard;

typedef struct {
  QfsMessageType type;
  gboolean is_reply;
  guint node;          /* the node's end of the link, from 1 */
  guint64 incarnation; /* of the node: replies of an earlier one are dropped */
  guint64 epoch;       /* requests: refused with QFS_STALE when older than the node's promise */
  /* APPLY: its record takes the place of a longer value, and is stored like a delete also where a
   * disk is full */
  gboolean makes_space;
  /* APPLY: the operation of a patch that was sent right before and is not answered yet; 0: none. A
   * node whose last chunk row is not that patch does nothing, and answers QFS_BUSY */
  guint64 patch_seq;
  /* requests: others have what it brings, or its chunks are stored: it may use space that is kept
   * for that */
  gboolean is_overdue;
  /* ... and never sent in a later one: what it does there is for nodes as this view sees them */
  gboolean of_epoch;
  guint64 cookie;   /* pairs request and reply; 0: no reply wanted */
  QfsStatus status; /* replies: QFS_OK, QFS_STALE (older epoch), QFS_IO, QFS_NO_SPACE */
  char *reason;     /* replies with QFS_IO or QFS_NO_SPACE: for people */

  /* replies: the request was sent more than once, an earlier one may have worked */
  gboolean repeated;
  gboolean corrupt; /* replies with QFS_IO: what is stored there is damaged */
  char *quarantine; /* why what lies beside the replica was quarantined; NULL: nothing does */
  /* replies with QFS_IO: only this row is, and the request changed nothing; or NULL */
  QfsBadRow *bad;
  GPtrArray *digests;  /* QfsDigest: range_digest.h */
  GPtrArray *bad_rows; /* QfsBadRow */
  char *until;
  QfsNodeSet in_sync, holders;
  guint replicas; /* DIGEST: K */
  guint64 print;  /* of a bad row: replica.h */

  GPtrArray *records; /* QfsRecord */
  GPtrArray *chunks;  /* QfsChunk */
  GPtrArray *intents; /* QfsIntent */
  char *key;
  guint64 id;
  guint64 after_seq;
  /* APPLY by recovery: of the operation that made the version; 0: as in the record */
  guint64 first_seq;
  guint limit;
  gboolean more;
  gboolean force, durable, with_data;
  gboolean with_count; /* SCAN_CHUNKS: counts, too */
  /* ... replies: rows of operations above after_seq, about; replica.h */
  guint64 n_records, n_chunks;
  QfsDiscard discard;
  guint64 mark, settled, ceiling, numbers, max_seq;
  /* replies: `woken` as the node knows it; with `durable` it is on stable storage */
  guint64 rested, woken;
  QfsView *view;
  QfsNodeMeta *meta;
  QfsReplicaStats stats;
} QfsMessage;

QfsMessage *qfs_message_new(QfsMessageType type, guint node);
/* A reply to `request`: type, node, incarnation, cookie taken over; QFS_OK. */
QfsMessage *qfs_message_new_reply(const QfsMessage *request);
/* Same content (arrays shared), for another node. */
QfsMessage *qfs_message_copy(const QfsMessage *message, guint node);
void qfs_message_free(QfsMessage *message);        /* accepts NULL */
gsize qfs_message_size(const QfsMessage *message); /* bytes of payload, for back-pressure */
const char *qfs_message_type_name(QfsMessageType type);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsMessage, qfs_message_free)

GPtrArray *qfs_records_new(void); /* array that unrefs its QfsRecord elements */
GPtrArray *qfs_chunks_new(void);  /* array that frees its QfsChunk elements */

G_END_DECLS
