/* space.c - turns measurements of etcd's size into a credit of bytes for this host. */
#include "cluster/etcd/gc/space.h"
#include "cluster/multihost.h"
#include "storage/broken.h"

#define HURRY_PERCENT 50
#define SLOW_PERCENT 60
#define SLOW_PERCENT_PER_SECOND 1
/* One measurement hands out only this fraction of the space below SLOW_PERCENT, because it may not
 * include what was written under the previous two, and because growth counts twice. */
#define SPARE_DIVISOR 8
/* The time within which a collector that hurries has noticed growth and compacted it. */
#define COMPACTED_WITHIN_US (6 * G_USEC_PER_SEC)
/* The time for which writers wait at the last limit. Compactions cause shorter peaks. */
#define REFUSE_AFTER_US (8 * G_USEC_PER_SEC)
/* A write copies a page of etcd's database, which can hold several blobs. */
#define PAGE_COPY_BYTES (6 << 20)
#define MEASURE_US (2 * G_USEC_PER_SEC)
#define MEASURE_SOON_US (G_USEC_PER_SEC / 10)

void etcd_space_init(EtcdSpace *space, EtcdMirror *mirror) {
  *space = (EtcdSpace){.mirror = mirror};
}

static gint64 percent_of_quota(const EtcdSpace *space, guint percent) {
  const guint64 quota = space->usage.quota_bytes;
  return (gint64)((quota != 0 ? quota : QFS_ETCD_QUOTA_DEFAULT) / 100 * percent);
}

static gboolean is_measured(const EtcdSpace *space) {
  return space->usage.measured_us != 0;
}

/* Returns the number of bytes that etcd may use during its next compaction. */
static gint64 peak_bytes(const EtcdSpace *space) {
  const gint64 used = (gint64)space->usage.used_bytes;
  const gint64 copies =
      used - space->compacted_bytes + MIN(PAGE_COPY_BYTES, percent_of_quota(space, 10));
  return BROKEN(etcd_compaction_copies_ignored) ? used : used + copies;
}

/* Hosts do not see the compactions of other hosts, so this function infers them from the time for
 * which the collector has hurried. */
static void follow_compactions(EtcdSpace *space) {
  const gint64 used = (gint64)space->usage.used_bytes, now_us = space->usage.measured_us;
  space->compacted_bytes = MIN(space->compacted_bytes, used);
  space->next_compacted_bytes = MIN(space->next_compacted_bytes, used);
  if (!etcd_space_is_low(space)) {
    space->next_compacted_us = 0;
  } else if (now_us >= space->next_compacted_us) {
    if (space->next_compacted_us != 0)
      space->compacted_bytes = space->next_compacted_bytes;
    space->next_compacted_bytes = used;
    space->next_compacted_us = now_us + COMPACTED_WITHIN_US;
  }
}

static gint64 count_hosts(const EtcdSpace *space) {
  gint64 hosts = 0;
  ETCD_FOR_EACH (seat, space->mirror, ETCD_SEATS)
    hosts++;
  return MAX(hosts, 1);
}

static void add_credit(EtcdSpace *space, gint64 elapsed_us) {
  const gint64 hosts = count_hosts(space);
  const gint64 below_limit = percent_of_quota(space, SLOW_PERCENT) - peak_bytes(space);
  const gint64 spare = MAX(below_limit, 0) / SPARE_DIVISOR / hosts;
  const gint64 per_second = MAX(percent_of_quota(space, SLOW_PERCENT_PER_SECOND) / hosts, 1);
  const double earned = (double)per_second * (double)elapsed_us / G_USEC_PER_SEC;
  space->credit_max = spare + per_second;
  space->credit = (gint64)MIN((double)(space->credit + spare) + earned, (double)space->credit_max);
}

void etcd_space_step(EtcdSpace *space) {
  EtcdEnv *env = space->mirror->io->env;
  const gint64 previous_us = space->usage.measured_us;
  const gboolean is_running_out = space->credit < space->credit_max / 2;
  space->usage = env->usage(env, is_running_out ? MEASURE_SOON_US : MEASURE_US);
  if (!is_measured(space)) {
    space->credit = space->credit_max = 0;
  } else if (space->usage.measured_us != previous_us) {
    follow_compactions(space);
    add_credit(space, MAX(space->usage.measured_us - previous_us, 0));
  }
  if (!is_measured(space) || BROKEN(etcd_quota_not_reserved) ||
      (gint64)space->usage.used_bytes < percent_of_quota(space, QFS_ETCD_REFUSE_PERCENT))
    space->at_limit_us = 0;
  else if (space->at_limit_us == 0)
    space->at_limit_us = space->usage.measured_us;
}

gboolean etcd_space_is_low(const EtcdSpace *space) {
  return is_measured(space) && peak_bytes(space) >= percent_of_quota(space, HURRY_PERCENT);
}

gboolean etcd_space_is_at_limit(const EtcdSpace *space) {
  return space->at_limit_us != 0;
}

gboolean etcd_space_is_exhausted(const EtcdSpace *space) {
  return etcd_space_is_at_limit(space) &&
         space->usage.measured_us >= space->at_limit_us + REFUSE_AFTER_US;
}

gboolean etcd_space_has_credit(const EtcdSpace *space) {
  return !etcd_space_is_at_limit(space) &&
         (!is_measured(space) || space->credit > 0 || BROKEN(etcd_writers_not_slowed));
}

void etcd_space_charge(EtcdSpace *space, gsize bytes) {
  if (is_measured(space))
    space->credit -= (gint64)bytes;
}
