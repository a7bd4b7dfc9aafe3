/* node_private.h - the state of a node, shared by node.c (batches) and handlers.c (requests).
 *
 * node.h states the invariants and how errors are handled. One thread at a time uses a node, so
 * no field needs a lock.
 */
#pragma once

#include "cluster/embedded/node/node.h"

/* Number of chunk rows of a deleted large value that one step removes, which is about 4 MiB of
 * pages. */
#define DROP_STEP_ROWS 64
/* A node remembers this many requests that it refused for lack of space, and this many
 * transaction intents that it removed. */
#define REFUSED_MAX 1024
#define ENDED_MAX 1024

struct QfsNode {
  QfsEnv *env;
  guint number;
  guint64 incarnation;
  /* The last incarnation for which the node has served a WIPE request. */
  guint64 wiped_incarnation;
  QfsReplica *replica;
  QfsNodeMeta meta; /* The node's metadata as last committed. */
  /* Detects outside changes to the replica's file. Owned by the replica, and may be NULL. */
  QfsFileWatch *watch;
  /* Reason why an earlier replica of this node is in quarantine, or NULL if there is none. */
  char *quarantine;
  /* TRUE if a corrupt replica was set aside (quarantined) since the node was asked to start. */
  gboolean is_quarantine_new;
  guint salvaged_pages; /* Corrupt pages that no reply to HELLO has reported yet. */
  /* Each request to check the database (QFS_MESSAGE_VERIFY_PAGES) has an id. These are the highest
   * id requested, the id of the running check, and the id of the last check that passed. 0 means
   * none. */
  guint64 verify_wanted, verify_running, verify_passed;
  /* Estimate of the usable disk space in bytes. The node checks the disk again when the estimate
   * falls to SPACE_RESERVE. */
  guint64 space;
  /* Sequence number of the last chunk row that was stored, or 0 if unknown. */
  guint64 last_chunk_seq;
  /* Number of bytes that the node has accepted despite a full disk because other nodes already
   * had the data. */
  guint64 grace_used;
  /* TRUE if the next checkpoint must empty the logs, because the disk was full or the store is quiet. */
  gboolean needs_full_checkpoint;
  gboolean corrupt; /* TRUE if the node failed because its stored data is corrupt. */
  /* Reason why the node has failed and refuses all requests, or NULL while it is usable. */
  GError *failure;
  /* Ring buffer of the IDs (cookies) of requests refused for lack of space. A delayed duplicate
   * of such a request must be refused too. */
  guint64 refused[REFUSED_MAX];
  guint n_refused; /* Total number of requests ever refused for lack of space. */
  /* Highest ID (cookie) of a refused request. IDs only grow, so a request with a higher ID was
   * never refused. */
  guint64 refused_newest;
  /* Ring buffer of the IDs of transactions whose intent (stored decision) was removed. A delayed
   * duplicate request must not store such an intent again. */
  guint64 ended[ENDED_MAX];
  guint n_ended;        /* Total number of transaction intents ever removed. */
  guint64 ended_newest; /* Highest ID of a transaction whose intent was removed. */
  GArray *drops; /* Deleted large values (QfsObjectId) that still have chunk rows to be removed. */

  /* ---- State of the batch in progress ---- */
  gboolean in_transaction;
  gboolean durable; /* TRUE if a request in the batch needs the commit to reach stable storage. */
  /* TRUE if the batch has changed the metadata, so that `next` differs from `meta`. */
  gboolean meta_changed;
  QfsNodeMeta next;
  guint64 next_wiped;
};

/* Raises *field to `value`. Returns TRUE if *field was smaller. */
static inline gboolean qfs_raise_to(guint64 *field, guint64 value) {
  if (value <= *field)
    return FALSE;
  *field = value;
  return TRUE;
}

static inline gboolean qfs_is_bad_row(const GError *error) {
  return g_error_matches(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
}

/* Serves one request of the current batch and fills in `reply`. A transaction must be open if
 * qfs_node_writes is TRUE for the request. Returns FALSE and sets `error` on a storage failure. */
gboolean qfs_node_serve(QfsNode *node, const QfsMessage *request, QfsMessage *reply,
                        GError **error);
/* Returns TRUE if the request may modify the replica and therefore needs a transaction. */
gboolean qfs_node_writes(const QfsMessage *request);
