/* ownership.h - proves that this host's etcd owns the bucket, which a host must do before it
 * deletes any object.
 *
 * Each host repeats this check four times per `garbage_delay_s`, and every second while it uploads:
 * 1. It lists the claims in the bucket (protocol/owner.h).
 * 2. It reads the generation and the claims' witnesses from etcd. The cluster is the owner unless a
 *    claim has a later generation, or has the same generation and names a commit that etcd lacks.
 * 3. If its cluster is the owner, it adds a claim for the newest commit and deletes the older ones.
 *
 * Invariants:
 * - O1. A host collects objects only while a recent check has succeeded, and only if the bucket has
 *   a claim of the host's generation. It publishes that time in io->may_delete_until_us.
 * - O2. A read-only host never writes to the bucket, and neither does a host whose cluster has
 *   never passed its check.
 * - O3. A claim is deleted only after a later claim of the same history, or of a later generation,
 *   was stored. Claims are never overwritten, so the bucket needs no conditional writes.
 * - O4. An exact copy of an idle etcd passes the check, because it has every commit. When a host of
 *   the original then finds the copy's claim, it records a dispute, which stops the deletions of
 *   both clusters until one of them takes over. That needs two checks, whereas garbage is kept for
 *   the time of four.
 *
 * Errors: a check that fails is repeated later. If another cluster has taken over, a writable host
 * stops (etcd_note_loss).
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them blocks.
 */
#pragma once

#include "cluster/engine.h"
#include "cluster/etcd/log/mirror.h"
#include "cluster/etcd/protocol/owner.h"

G_BEGIN_DECLS

typedef struct {
  EtcdMirror *mirror;
  const QfsEngineConfig *config;
  /* The mod_revision of ETCD_OWNER at which the mount recognized etcd as a copy, or -1. */
  gint64 copy_revision;

  /* The remaining fields are private to ownership.c. */
  enum { ETCD_CHECK_IDLE, ETCD_CHECK_LISTING, ETCD_CHECK_READING, ETCD_CHECK_CLAIMING } phase;
  gint64 begun_us; /* When the current or last check began, or 0 before the first. */
  EtcdFuture *future;
  GArray *claims;    /* The claims (EtcdClaim) that the current check has listed, in order. */
  char *last_listed; /* The name after which the listing continues. */

  QfsOwnership state;  /* The result of the last complete check. */
  gboolean is_known;   /* A check has completed. */
  gboolean has_passed; /* Some check of this host has found its cluster to be the owner. */
  EtcdClaim newest;    /* The newest claim of this cluster that was listed or is being stored. */
} EtcdOwnership;

/* These functions initialize the component, which borrows `mirror` and `config`, and free its
 * memory. */
void etcd_ownership_init(EtcdOwnership *ownership, EtcdMirror *mirror,
                         const QfsEngineConfig *config);
void etcd_ownership_clear(EtcdOwnership *ownership);
/* Begins or advances a check. Does nothing on a host without a bucket. */
void etcd_ownership_step(EtcdOwnership *ownership);
/* Sends a last claim if there were commits since the previous one, and does not wait for the
 * reply. */
void etcd_ownership_close(EtcdOwnership *ownership);
/* Returns TRUE if a check has completed, or if the host has no bucket. */
gboolean etcd_ownership_is_known(const EtcdOwnership *ownership);
/* Returns what the mount and the last check have found out about this host's cluster. */
QfsOwnership etcd_ownership_state(const EtcdOwnership *ownership);

G_END_DECLS
