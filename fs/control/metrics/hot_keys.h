/* hot_keys.h - which keys are asked for most, now.
 *
 * A few slots hold the candidates. A key without a slot takes the one that counts least, and its
 * count: so a key that has more than 1/QFS_BUSIEST_SLOTS of all requests is always among them.
 * Source: A. Metwally, D. Agrawal, A. El Abbadi, "Efficient computation of frequent and top-k
 * elements in data streams" (ICDT 2005), "Space-Saving". What is past counts less, half after each
 * QFS_BUSIEST_HALF_US. Source: G. Cormode, V. Shkapenyuk, D. Srivastava, B. Xu, "Forward decay"
 * (ICDE 2009).
 *
 * Threading: any thread. `now_us` is the monotonic time.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

#define QFS_BUSIEST_SLOTS 128
#define QFS_BUSIEST_HALF_US (2 * G_USEC_PER_SEC)

typedef struct QfsBusiest QfsBusiest;

typedef struct {
  char *key;
  double per_second; /* an average of the last seconds, and no more than it was */
} QfsBusyKey;

QfsBusiest *qfs_busiest_new(gint64 now_us);
void qfs_busiest_free(QfsBusiest *busiest);

/* `weight` requests for `key`. */
void qfs_busiest_count(QfsBusiest *busiest, const char *key, guint weight, gint64 now_us);

/* Element-type QfsBusyKey, the busiest first; keys that rest are not there. */
GPtrArray *qfs_busiest_list(QfsBusiest *busiest, gint64 now_us);

G_END_DECLS
