/* known_bugs.c - the releases of etcd that have fixed each known bug. */
#include "cluster/etcd/protocol/known_bugs.h"

#include <stdio.h>

#define FIRST_MINOR 4
#define MINORS 4
#define NEVER G_MAXUINT

/* The first patch release without the bug, for etcd 3.4, 3.5, 3.6 and 3.7. */
static const guint fixed_in[][MINORS] = {
    [ETCD_BUG_STALE_READS] = {42, 28, 9, 0},
    [ETCD_BUG_NESTED_WRITES] = {42, 28, 9, 0},
    [ETCD_BUG_OPEN_WATCHES] = {NEVER, 33, 14, 1},
};

gboolean etcd_has_bug(EtcdBug bug, const char *version, guint voters) {
  guint major, minor, patch;
  if (bug == ETCD_BUG_STALE_READS && voters == 1)
    return FALSE;
  if (version == NULL || sscanf(version, "%5u.%5u.%5u", &major, &minor, &patch) != 3 || major != 3)
    return FALSE;
  if (minor < FIRST_MINOR)
    return TRUE;
  return minor < FIRST_MINOR + MINORS && patch < fixed_in[bug][minor - FIRST_MINOR];
}
