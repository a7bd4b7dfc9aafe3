/* space.h - admits changes at a rate that keeps etcd below its quota.
 *
 * When etcd reaches its quota, it refuses the writes of all its clients until an operator helps.
 * Overwritten data occupies etcd until it has been collected and compacted, so a fast writer can
 * get there with a single small file. The share of the quota that is in use therefore decides:
 *
 * - From 50 %, garbage is collected and history is compacted within seconds (collector.h).
 * - From 60 %, all hosts together write at most 1 % of the quota per second. It then takes 20
 *   seconds to reach the next limit, which is long enough for the collector to catch up.
 * - From 80 %, changes that need space wait. If the collector cannot free enough within a few
 *   seconds, they are refused. The rest of the quota is left for deletions, locks, sessions and
 *   other clients of etcd.
 *
 * A compaction copies the pages around each revision that it deletes, so for a moment it can double
 * the data that was written since the previous compaction. For the first two limits, such recent
 * growth therefore counts twice.
 *
 * The use is only measured from time to time. Each measurement gives the host a credit of bytes,
 * which is so small that all hosts together cannot overshoot a limit by much (a token bucket).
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
  /* The part of the used bytes that is assumed to have been through a compaction, the value that it
   * takes next, and the time of that step. The time is 0 while compaction does not hurry. */
  gint64 compacted_bytes, next_compacted_bytes, next_compacted_us;
  gint64 at_limit_us; /* Since when all measurements have reached the last limit, or 0. */
  /* The bytes that this host may still write, which are negative after a large change, and their
   * upper limit. */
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
/* Returns TRUE if changes that need space must be refused. */
gboolean etcd_space_is_exhausted(const EtcdSpace *space);
/* Returns TRUE if a change that needs space may begin now, and FALSE if it must wait. */
gboolean etcd_space_has_credit(const EtcdSpace *space);
/* Records that a change begins which adds about `bytes` bytes to etcd. */
void etcd_space_charge(EtcdSpace *space, gsize bytes);

G_END_DECLS
