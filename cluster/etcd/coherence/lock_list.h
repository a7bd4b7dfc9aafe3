/* lock_list.h - the locks of one host on one file: a GArray of QfsLock.
 *
 * The ranges of one owner never overlap, and those of one mode never touch, as POSIX describes it
 * for fcntl(2). Pure functions.
 */
#pragma once

#include "cluster/multihost.h"

G_BEGIN_DECLS

GArray *etcd_lock_list_new(void);
/* Puts `lock` in the place of what its owner has in its range. FALSE: the owner had nothing
 * there. */
gboolean etcd_lock_list_set(GArray *list, const QfsLock *lock);
/* A lock that is in the way of `lock`, borrowed; NULL: none. `is_local`: both are of one host. */
const QfsLock *etcd_lock_list_conflict(const GArray *list, const QfsLock *lock, gboolean is_local);

/* Without owners and process ids, which mean nothing to other hosts. */
GBytes *etcd_lock_list_encode(const GArray *list);
GArray *etcd_lock_list_decode(GBytes *value);

G_END_DECLS
