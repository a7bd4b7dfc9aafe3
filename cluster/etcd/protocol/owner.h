/* owner.h - the records that say which etcd cluster a store and its bucket belong to.
 *
 * A copy of etcd has all the store's keys, including the name of its bucket. If the copy collected
 * garbage, it would delete objects that the original still needs. Two records prevent that:
 *
 * - The key ETCD_OWNER describes the cluster in which it was written, so a mount can recognize a
 *   copy from etcd alone (runtime/open_store.c).
 * - A claim is an empty object in the bucket. Its name identifies a commit that the owning cluster
 *   has, so a copy that lacks the commit is recognized even if it looks the same as the original
 *   in every other respect (gc/ownership.h).
 *
 * Both records carry a generation, which `quorumfs takeover` raises. Claims of earlier generations
 * have no effect.
 *
 * Threading: the functions have no shared state.
 */
#pragma once

#include "cluster/etcd/protocol/schema.h"

/* The prefix of the claims in the store's folder of the bucket. */
#define ETCD_CLAIMS "owner/"
#define ETCD_FIRST_GENERATION 1

/* The value of the key ETCD_OWNER. */
typedef struct {
  guint64 generation;
  /* etcd's cluster ID. A mount that finds that the Raft log was restarted sets it to 0, which marks
   * the cluster as a copy until a takeover. */
  guint64 cluster_id;
  /* The index of the Raft log shortly before this key was written, or 0 if it was unknown. */
  guint64 log_index;
  char **addresses; /* The URLs at which the cluster was known, terminated by NULL. */
} EtcdOwner;

/* Encodes the record as an etcd value. The caller owns the reference. */
GBytes *etcd_owner_encode(const EtcdOwner *owner);
/* Decodes an etcd value. A NULL or corrupt value yields zeros and no addresses. Release the result
 * with etcd_owner_clear. */
EtcdOwner etcd_owner_decode(GBytes *value);
void etcd_owner_clear(EtcdOwner *owner);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(EtcdOwner, etcd_owner_clear)

/* Returns a generation that is higher than `last`. Its lower half is `random`, so that two copies
 * that take over at the same time do not get the same one. */
guint64 etcd_next_generation(guint64 last, guint32 random);

typedef struct {
  guint64 generation;
  /* The revision and the witness (session/mirror.h) of a commit. Both are 0 if there is no commit. */
  guint64 revision, witness;
} EtcdClaim;

/* A claim with this revision records a dispute: two clusters have used the bucket in the same
 * generation. No cluster has such a commit, so the ownership check fails for both. */
#define ETCD_DISPUTE_REVISION G_MAXUINT64

/* Returns the name of a claim's object. Names sort by generation and then by revision. */
EtcdKey etcd_claim_name(EtcdClaim claim);
/* Parses the name of an object below ETCD_CLAIMS. Returns zeros if it is not a claim. */
EtcdClaim etcd_claim_parse(const char *name);
