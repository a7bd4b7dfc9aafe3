/* hot_keys.h - estimates which keys currently receive the most requests.
 *
 * A fixed number of slots holds the candidate keys. A key that has no slot takes over the slot
 * with the lowest count and inherits that count. As a result, a key that receives more than
 * 1/QFS_BUSIEST_SLOTS of all requests always has a slot. Source: A. Metwally, D. Agrawal, A. El
 * Abbadi, "Efficient computation of frequent and top-k elements in data streams" (ICDT 2005),
 * "Space-Saving".
 *
 * The weight of a request decays with a half-life of QFS_BUSIEST_HALF_US. Source: G. Cormode, V.
 * Shkapenyuk, D. Srivastava, B. Xu, "Forward decay" (ICDE 2009).
 *
 * Threading: any thread may call these functions, and none can fail. `now_us` is always the
 * monotonic time in microseconds.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

#define QFS_BUSIEST_SLOTS 128
#define QFS_BUSIEST_HALF_US (2 * G_USEC_PER_SEC)

typedef struct QfsBusiest QfsBusiest;

typedef struct {
  char *key;
  /* Lower bound of the key's request rate, averaged over the last few seconds. */
  double per_second;
} QfsBusyKey;

/* Creates an empty hot key tracker. */
QfsBusiest *qfs_busiest_new(gint64 now_us);
/* Frees the tracker. Accepts NULL. */
void qfs_busiest_free(QfsBusiest *busiest);

/* Records `weight` requests for `key`. */
void qfs_busiest_count(QfsBusiest *busiest, const char *key, guint weight, gint64 now_us);

/* Returns a new array of QfsBusyKey, sorted by descending request rate. Idle keys are omitted. */
GPtrArray *qfs_busiest_list(QfsBusiest *busiest, gint64 now_us);

G_END_DECLS
