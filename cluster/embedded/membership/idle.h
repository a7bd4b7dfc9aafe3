/* idle.h - maintains the idle marker, which lets the store start without any minority of its nodes.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Returns TRUE if all writes are durable and the in-sync nodes have stored the idle marker,
 * which records that fact. */
gboolean qfs_is_idle(const QfsCoordinator *c);
/* Returns TRUE if the nodes may record that the store is idle. This is not allowed while an
 * undecided key awaits a removed node, or if a disk is full and one more full disk would leave no
 * majority that can record the end of the idle state. */
gboolean qfs_may_become_idle(const QfsCoordinator *c);
/* Notifies the nodes that the store is no longer idle, because operation c->last_seq has
 * started. With `durable`, the nodes must record that on stable storage. */
void qfs_idle_end(QfsCoordinator *c, gboolean durable);
/* Returns TRUE if a majority of the nodes knows that the store is no longer idle. No write is
 * acknowledged before that. With `durable`, the majority must have recorded this on stable
 * storage. */
gboolean qfs_idle_has_ended(const QfsCoordinator *c, gboolean durable);
/* Sends a WAKE message to those of `nodes` that may not know yet that the store is no longer
 * idle. */
void qfs_idle_send_wake(QfsCoordinator *c, QfsNodeSet nodes);
/* Records whether a reply confirms the end of the idle state. Returns TRUE if this reply
 * completes a majority. */
gboolean qfs_idle_note_reply(QfsCoordinator *c, const QfsMessage *reply);
/* Forgets that a lost node has confirmed the end of the idle state, because the node may return
 * without that record. */
void qfs_idle_forget_peer(QfsCoordinator *c, QfsPeer *peer);
/* Enters the idle state and returns TRUE if all writes are durable, qfs_may_become_idle holds, and
 * the view records no partial start. The sync round that is starting must then send
 * c->idle->idle_seq to the nodes, so that they record the idle state. */
gboolean qfs_idle_begin(QfsCoordinator *c);
/* Merges the idle marker (the record that all writes were durable) from the metadata of a newly
 * opened node into the coordinator's state. */
void qfs_idle_merge_meta(QfsCoordinator *c, const QfsNodeMeta *meta);
/* Returns TRUE if the idle marker proves that every acknowledged write is durable. During startup,
 * that takes a majority of intact nodes. */
gboolean qfs_idle_marker_holds(const QfsCoordinator *c);
/* Called before a recovery. If the idle marker holds, clears the list of in-sync sets with
 * non-durable writes, so that the recovery need not wait for missing nodes. */
void qfs_idle_consider_start(QfsCoordinator *c);
/* Notes that every in-sync node has received this idle marker. */
void qfs_idle_note_sent(QfsCoordinator *c, guint64 idle_seq);

/* The state in c->idle. Code in other folders only reads it. */
typedef struct QfsIdleState {
  gboolean awake; /* TRUE if an operation has started since the store was last marked as idle. */
  /* Highest known sequence numbers at which the store left and entered the idle state
   * (replica.h). */
  guint64 wake_seq, idle_seq;
  /* The highest `idle_seq` that every in-sync node has received. */
  guint64 idle_seq_sent;
  gboolean was_idle_at_start; /* All writes of the previous run were durable. */
  QfsNodeSet wake_acked;      /* Nodes that have recorded that writes have resumed. */
  /* Nodes that have recorded on stable storage that the store has left the idle state. */
  QfsNodeSet wake_synced;
  /* TRUE if nodes are asked to record the end of the idle state on stable storage. */
  gboolean wakes_durably;
} QfsIdleState;
