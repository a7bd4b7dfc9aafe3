/* space.h - admits changes at a rate that keeps etcd below its quota.
 *
 * When etcd reaches its quota, it refuses the writes of all its clients until an operator
 * intervenes. Overwritten data occupies etcd until it has been collected and compacted, so a fast
 * writer can reach the quota with a single small file. Hosts therefore react to the percentage of
 * the quota that is in use:
 *
 * - From 50 %, garbage is collected and history is compacted within seconds (collector.h).
 * - From 60 %, all hosts together write at most 1 % of the quota per second. It then takes 20
 *   seconds to reach the next limit, which is long enough for the collector to catch up.
 * - From 80 %, changes that need space wait. If the collector cannot free enough within a few
 *   seconds, they are refused. The rest of the quota is left for deletions, locks, sessions and
 *   other clients of etcd.
 *
 * A compaction copies the pages around each revision that it deletes, so it can briefly double the
 * space used by the data that was written since the previous compaction. For the first two limits,
 * such recent growth therefore counts twice.
 *
 * The size of the database is measured only periodically. Each measurement gives the host a credit,
 * which is the number of bytes that it may write (a token bucket). The credit is small enough that
 * all hosts together cannot exceed a limit by much before the next measurement.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/log/mirror.h"

G_BEGIN_DECLS

typedef struct {
  EtcdMirror *mirror;

  /* The remaining fields are private to space.c. */
  EtcdUsage usage;
  /* `compacted_bytes` estimates how many of the used bytes have already been through a compaction;
   * the rest is recent growth. The estimate advances to `next_compacted_bytes` at the time
   * `next_compacted_us`, which is 0 unless space is low. */
  gint64 compacted_bytes, next_compacted_bytes, next_compacted_us;
  /* Time since which the usage has been at or above QFS_ETCD_REFUSE_PERCENT, or 0 if it is
   * below. */
  gint64 at_limit_us;
  /* The number of bytes that this host may still write, and the maximum of that number. A large
   * change can make `credit` negative. */
  gint64 credit, credit_max;
} EtcdSpace;

/* Initializes a state without any measurement, which admits all changes. `mirror` is borrowed. */
void etcd_space_init(EtcdSpace *space, EtcdMirror *mirror);
/* Takes the environment's newest measurement, and asks for the next one early if the credit is
 * running out. */
void etcd_space_step(EtcdSpace *space);

/* Returns TRUE if garbage and history should be removed early. */
gboolean etcd_space_is_low(const EtcdSpace *space);
/* Returns TRUE if etcd has reached the limit at which no change that needs space may begin. */
gboolean etcd_space_is_at_limit(const EtcdSpace *space);
/* Returns TRUE if etcd has stayed at that limit for several seconds, so that changes that need
 * space must fail instead of waiting. */
gboolean etcd_space_is_exhausted(const EtcdSpace *space);
/* Returns TRUE if a change that needs space may begin now, and FALSE if it must wait. */
gboolean etcd_space_has_credit(const EtcdSpace *space);
/* Deducts `bytes`, the estimated size in etcd of a change that is about to begin, from the
 * credit. */
void etcd_space_charge(EtcdSpace *space, gsize bytes);

G_END_DECLS
