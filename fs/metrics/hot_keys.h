/* hot_keys.h - estimates which keys currently receive the most requests.
 *
 * A fixed number of slots holds the candidate keys. A key that has no slot takes over the slot
 * with the lowest count and inherits that count. As a result, a key that receives more than
 * 1/QFS_HOT_KEYS_SLOTS of all requests always has a slot. Source: A. Metwally, D. Agrawal, A. El
 * Abbadi, "Efficient computation of frequent and top-k elements in data streams" (ICDT 2005),
 * "Space-Saving".
 *
 * The weight of a request decays with a half-life of QFS_HOT_KEYS_HALF_LIFE_US. Source: G. Cormode, V.
 * Shkapenyuk, D. Srivastava, B. Xu, "Forward decay" (ICDE 2009).
 *
 * Threading: any thread may call these functions, and none can fail. `now_us` is always the
 * monotonic time in microseconds.
 */
#pragma once

#include <glib.h>

#define QFS_HOT_KEYS_SLOTS 128
#define QFS_HOT_KEYS_HALF_LIFE_US (2 * G_USEC_PER_SEC)

typedef struct QfsHotKeys QfsHotKeys;

typedef struct {
  char *key;
  /* Lower bound of the key's request rate, averaged over the last few seconds. */
  double per_second;
} QfsHotKey;

/* Creates an empty hot key tracker. */
QfsHotKeys *qfs_hot_keys_new(gint64 now_us);
/* Frees the tracker. Accepts NULL. */
void qfs_hot_keys_free(QfsHotKeys *hot_keys);

/* Records `weight` requests for `key`. */
void qfs_hot_keys_count(QfsHotKeys *hot_keys, const char *key, guint weight, gint64 now_us);

/* Returns a new array of QfsHotKey, sorted by descending request rate. Idle keys are omitted. */
GPtrArray *qfs_hot_keys_list(QfsHotKeys *hot_keys, gint64 now_us);
