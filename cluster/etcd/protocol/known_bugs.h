/* known_bugs.h - lists the releases of etcd that have bugs that break a promise of the store. */
#pragma once

#include <glib.h>

typedef enum {
  /* A member that was paused while the others elected a leader can return stale data (etcd issue 20418). */
  ETCD_BUG_STALE_READS,
  /* A user can bypass all permissions through a nested transaction (CVE-2026-33343). */
  ETCD_BUG_NESTED_WRITES,
  /* A user can watch keys that it may not read (CVE-2026-73499). */
  ETCD_BUG_OPEN_WATCHES,
} EtcdBug;

/* Returns TRUE if `bug` affects a member that runs `version`, such as "3.5.16", in a cluster with this
 * number of voting members, which is 0 if unknown. A version that is NULL or malformed has no bugs. */
gboolean etcd_has_bug(EtcdBug bug, const char *version, guint voters);
