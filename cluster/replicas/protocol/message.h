/* message.h - the messages that the coordinator and its nodes exchange.
 *
 * Requests are self-contained and idempotent. The coordinator resends a lost request, and a node
 * answers a duplicate like the original. A node answers each request with one reply that has the
 * same type, cookie and incarnation, and reports errors in the reply's `status`. Links may lose,
 * duplicate and delay messages, and the simulator also reorders them.
 *
 * Ownership and threading: a message has one owner at a time, and sending it transfers
 * ownership. Messages to several nodes share their arrays by reference count, so the arrays must
 * never be modified.
 */
#pragma once

#include "cluster/status.h"
#include "storage/replica.h"

G_BEGIN_DECLS

typedef enum {
  /* Opens a session with a node. The reply has the node's metadata in `meta`. If the node has set
   * aside (quarantined) a damaged replica, `quarantine` gives the reason, and `more` is TRUE if the
   * node did so just now. The reply's bad_rows lists the node's placeholders and lost files (see
   * known_damage in storage/replica.h). If the request sets `salvage`, the node first rewrites its
   * database (storage/sqlite/salvage.h), at most once per incarnation. */
  QFS_MESSAGE_HELLO,
  /* Asks the node to store a durable promise that it will refuse epochs older than `id`. If
   * `force` is set, the replica's contents count as usable, and `id` also becomes the replica's
   * generation number. */
  QFS_MESSAGE_PROMISE,
  /* Stores the cluster view (membership and in-sync set) in `view` durably before the node
   * replies. Also raises the same metadata fields as a SYNC message. */
  QFS_MESSAGE_VIEW,
  /* Stores `records`, where the newest version of a key wins. With `force`, each record replaces
   * any stored version. */
  QFS_MESSAGE_APPLY,
  QFS_MESSAGE_CHUNKS, /* Stores the rows in `chunks`. */
  /* Stores the `records` of a multi-key transaction without making them visible. The stored set
   * of records is called an intent and is identified by `id`. */
  QFS_MESSAGE_INTENT,
  /* Applies `records`, which are this node's part of the multi-key transaction stored as intent
   * `id`. If `records` is empty, removes the stored intent instead. */
  QFS_MESSAGE_COMMIT,
  /* Removes chunk rows that are no longer needed. `chunks` identifies the chunks, and `discard`
   * selects which of their rows are removed. */
  QFS_MESSAGE_DISCARD,
  /* Makes all earlier requests durable. Also raises the node's metadata fields `mark`,
   * `durable_mark`, `ceiling`, `numbers`, `idle_seq` and `wake_seq` to the values in the
   * message, where 0 leaves a field unchanged. The reply has `wake_seq`, and also `stats` if the
   * request set `mark`. */
  QFS_MESSAGE_SYNC,
  /* Reads the record of `key`. The reply has it in records[0], or has no records. */
  QFS_MESSAGE_READ,
  /* Reads the chunk row with exactly the object, index and version of chunks[0]. The reply has
   * it in chunks[0], or has no chunks. */
  QFS_MESSAGE_CHUNK_GET,
  /* Returns up to `limit` records in sequence-number order, starting after (after_seq, `key`). The
   * reply sets `more` if others follow. A corrupt row fails the request, unless the request sets
   * with_placeholders. The reply then has a placeholder for the row, and lists it in bad_rows. */
  QFS_MESSAGE_SCAN_RECORDS,
  /* Returns up to `limit` chunk rows in sequence-number order, starting after after_seq and the
   * optional chunks[0]. with_data includes their bytes, and with_count fills in n_records and
   * n_chunks. The reply sets `more` if others follow. Corrupt rows are handled as in
   * SCAN_RECORDS. */
  QFS_MESSAGE_SCAN_CHUNKS,
  /* Returns, in `intents`, all intents (decisions of multi-key transactions) that the node has
   * stored. */
  QFS_MESSAGE_INTENTS,
  /* Removes the row of `key` if it is exactly the version in records[0], and stores the optional
   * records[1] in its place. Sent to nodes that are not in sync. */
  QFS_MESSAGE_REMOVE,
  /* Empties the replica except for its metadata, and resets to 0 the sequence number up to which
   * the node has all its writes on stable storage (`mark`). A node does this at most once per
   * incarnation. The reply has the epoch of the wipe in `id`. If `quarantine` gives a reason,
   * the replica is set aside for examination instead of being emptied. */
  QFS_MESSAGE_WIPE,
  QFS_MESSAGE_SCAN_TOMBSTONES, /* Like SCAN_RECORDS, but returns only tombstones. */
  /* For each tombstone in `records`, removes an older version of its key whose sequence number
   * is at most after_seq. With `force`, also removes a version equal to the tombstone. */
  QFS_MESSAGE_PURGE,
  /* Returns up to `limit` chunk rows without their data, sorted by object ID and starting after
   * the optional chunks[0]. The reply sets `more` if further rows follow. */
  QFS_MESSAGE_LIST_CHUNKS,
  /* Returns the records, without inline data, that refer to any of the large values whose object
   * IDs appear in `chunks`. */
  QFS_MESSAGE_OBJECT_RECORDS,
  /* Checks that the node works. The reply has the replica's statistics in `stats`. */
  QFS_MESSAGE_PING,
  /* Reads the record of `key`, or the exact chunk row chunks[0] if one is given. If the row is
   * corrupt, the reply describes it in `bad` and has its fingerprint in `fingerprint`. Any row in
   * such a reply is the copy from the node's quarantined replica, and may be outdated. */
  QFS_MESSAGE_INSPECT,
  /* Replaces the corrupt row of `key` whose fingerprint is `fingerprint` with records[0], or
   * removes the row if no record is given. The reply sets `more` if the row was replaced.
   *
   * With chunks[0], repairs that chunk row instead. A chunk without data removes the row or,
   * with `force`, marks it as lost. Without a fingerprint, the chunk is stored if the row is
   * missing.
   */
  QFS_MESSAGE_REPAIR,
  /* Verifies the checksums of up to `limit` chunk rows after the optional chunks[0]. The reply
   * has the last row, without data, in chunks[0], the corrupt rows in bad_rows and the number of
   * rows examined in `limit`. It sets `more` if others follow. */
  QFS_MESSAGE_VERIFY,
  /* Computes range digests of up to `limit` records after `key` and up to `until`, where NULL
   * means no bound. Only records up to sequence number after_seq count, and only if in_sync and
   * `replicas` place them on this node. with_data also verifies their data.
   *
   * If `replica_set` is 0, the reply has one digest per replica set in `digests`, and one record
   * without data from each directory in `records`. Otherwise it has one digest per row of that
   * replica set. The reply also has the corrupt rows in bad_rows and the number of rows examined
   * in `limit`. If it sets `more`, the node stopped at the reply's `until`.
   */
  QFS_MESSAGE_DIGEST,
  /* Like DIGEST, but covers the identifiers of the chunk rows after chunks[0] and up to the
   * optional chunks[1]. A chunks[0] without an object starts at the first row. If the reply sets
   * `more`, the node stopped at the reply's chunks[0], after the last row of that chunk. If
   * `replica_set` is set, rows of any sequence number count. */
  QFS_MESSAGE_DIGEST_CHUNKS,
  /* Records that the store left the idle state at sequence number `wake_seq`. The reply has the
   * node's resulting value of `wake_seq`. */
  QFS_MESSAGE_WAKE,
  /* Returns up to `limit` records after `key` and up to `until`, without inline data and
   * skipping corrupt rows. If the reply sets `more`, the node stopped at the reply's `until`. */
  QFS_MESSAGE_WALK,
  /* Asks the node to check its database as it is on the disk (storage/sqlite/verify.h). The check
   * runs in the background, and the reply sets `more` if it has not passed yet. The sender polls by
   * repeating the request with the same `id`. Only a higher `id` starts a new check. */
  QFS_MESSAGE_VERIFY_PAGES,
  /* Checks that the node is reachable. The transport answers at once without involving the node,
   * so a slow disk does not delay the reply. */
  QFS_MESSAGE_HEARTBEAT,
  QFS_MESSAGE_TYPES,
} QfsMessageType;

/* Maximum number of bad_rows in a reply to HELLO. */
#define QFS_KNOWN_DAMAGE_MAX 1000

typedef enum {
  QFS_DISCARD_OBJECT, /* Discards all chunk rows of the large value. */
  /* Discards the rows of one chunk whose write numbers are at least the message's `id` and below
   * the chunk's `version`. */
  QFS_DISCARD_OLDER,
  QFS_DISCARD_VERSION, /* Discards only the row with the given object, index and version. */
} QfsDiscard;

typedef struct {
  QfsMessageType type;
  gboolean is_reply;
  guint node; /* Number (from 1) of the node that receives the request or sends the reply. */
  /* Incarnation of the node. The coordinator drops replies from an earlier incarnation. */
  guint64 incarnation;
  /* Epoch of the request. A node that has promised a newer epoch replies QFS_STALE. */
  guint64 epoch;
  /* TRUE if the record of an APPLY replaces a larger value. Like a deletion, it is then stored
   * even on a full disk. */
  gboolean makes_space;
  /* In an APPLY, the sequence number of the patch (partial chunk write) that was sent just
   * before this record and is not yet acknowledged, or 0. If that patch is not the last chunk
   * row that the node stored, the node does nothing and replies QFS_BUSY. */
  guint64 patch_seq;
  /* TRUE if other nodes already have the data of this request, or its chunks are already stored.
   * The node may then use part of its reserved disk space. */
  gboolean may_use_reserve;
  /* TRUE if the request is valid only in the current epoch of the cluster view, and so must
   * never be resent with a later epoch. */
  gboolean fenced;
  guint64 cookie; /* Pairs a request with its reply. 0 means that no reply is wanted. */
  /* Result in a reply: QFS_OK, QFS_STALE (outdated epoch), QFS_BUSY, QFS_IO or QFS_NO_SPACE. */
  QfsStatus status;
  char *reason; /* Human-readable cause in a reply with QFS_IO or QFS_NO_SPACE. */

  /* TRUE in a reply if the request was sent more than once, so an earlier copy may have
   * succeeded. */
  gboolean repeated;
  gboolean corrupt; /* TRUE in a reply with QFS_IO if the node's stored data is corrupt. */
  /* Reason why a replica of the node was, or is to be, quarantined. NULL if there is none. */
  char *quarantine;
  /* In a reply with QFS_IO, the corrupt row if only one row is affected, otherwise NULL. The
   * request then changed nothing. */
  QfsBadRow *bad;
  GPtrArray *digests;  /* Array of QfsDigest (digest.h). */
  GPtrArray *bad_rows; /* Array of QfsBadRow, one for each corrupt row found. */
  char *until;
  QfsNodeSet in_sync, replica_set;
  guint replicas;      /* In a DIGEST request, the number of replicas per key. */
  guint64 fingerprint; /* Fingerprint that identifies the contents of a corrupt row (replica.h). */

  GPtrArray *records; /* Array of QfsRecord. */
  GPtrArray *chunks;  /* Array of QfsChunk. */
  GPtrArray *intents; /* Array of QfsIntent. */
  char *key;
  guint64 id;
  guint64 after_seq;
  /* In an APPLY sent by recovery, the sequence number of the operation that first wrote the
   * version. 0 means that the record's own sequence number applies. */
  guint64 first_seq;
  guint limit;
  gboolean more;
  gboolean force, durable, with_data, with_placeholders, salvage;
  /* In a reply to HELLO, the number of corrupt pages salvaged since the previous such reply. */
  guint salvaged_pages;
  /* TRUE if a SCAN_CHUNKS request also asks for the numbers of remaining rows. */
  gboolean with_count;
  /* In a SCAN_CHUNKS reply, the approximate numbers of records and chunk rows with sequence
   * numbers above after_seq. */
  guint64 n_records, n_chunks;
  QfsDiscard discard;
  guint64 mark, durable_mark, ceiling, numbers, max_seq;
  /* Sequence numbers at which the store entered and left the idle state. A reply has the node's
   * value of `wake_seq`, and sets `durable` if that value is on stable storage. */
  guint64 idle_seq, wake_seq;
  QfsView *view;
  QfsNodeMeta *meta;
  QfsReplicaStats stats;
} QfsMessage;

/* Allocates an empty request of the given type for `node`. */
QfsMessage *qfs_message_new(QfsMessageType type, guint node);
/* Allocates a QFS_OK reply with the type, node, incarnation, epoch and cookie of `request`. */
QfsMessage *qfs_message_new_reply(const QfsMessage *request);
/* Returns a copy of `message` addressed to `node`. The copy shares the arrays of the original. */
QfsMessage *qfs_message_copy(const QfsMessage *message, guint node);
void qfs_message_free(QfsMessage *message); /* Frees the message. Accepts NULL. */
/* Returns the approximate size of the message and its payload in bytes, for flow control. */
gsize qfs_message_size(const QfsMessage *message);
/* Returns the name of a message type as a static string. */
const char *qfs_message_type_name(QfsMessageType type);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsMessage, qfs_message_free)

GPtrArray *qfs_records_new(void);  /* Returns an empty array that unrefs its QfsRecord elements. */
GPtrArray *qfs_bad_rows_new(void); /* Returns an empty array that frees its QfsBadRow elements. */
GPtrArray *qfs_chunks_new(void);   /* Returns an empty array that frees its QfsChunk elements. */

G_END_DECLS
