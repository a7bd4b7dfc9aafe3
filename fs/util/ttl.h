/* ttl.h - the time to live of a key, as users write it. Any thread may use these definitions. */
#pragma once

#include "cluster/units.h"

/* A time to live is a duration from 1 ms to about 100 years. */
#define QFS_TTL_RANGE                                                                              \
  (&(const QfsRange){QFS_UNIT_MILLISECONDS, 1, G_GUINT64_CONSTANT(36500) * 24 * 3600 * 1000})

/* Returns the deadline, in milliseconds since 1970, for a time to live that starts at `now_us`. It is
 * rounded up, so that the key never expires early. */
static inline gint64 qfs_ttl_deadline_ms(guint64 ttl_ms, gint64 now_us) {
  return MAX(now_us + 999, 0) / 1000 + (gint64)ttl_ms;
}
