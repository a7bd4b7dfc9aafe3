/* lock_list.h - the locks that one host holds on one file, as a GArray of QfsLock.
 *
 * The ranges of one owner never overlap, and adjacent ranges with the same owner and mode are
 * merged, as POSIX specifies for fcntl(2).
 *
 * Threading: the functions have no shared state.
 */
#pragma once

#include "cluster/multihost.h"

/* Creates an empty list of locks, which the caller owns. */
GArray *etcd_lock_list_new(void);
/* Adds `lock` to the list, replacing any locks that the same owner holds in the same byte range.
 * If the mode of `lock` is QFS_LOCK_NONE, only removes those locks. Returns FALSE if the owner
 * held no lock in that range. */
gboolean etcd_lock_list_set(GArray *list, const QfsLock *lock);
/* Makes the locks that the owner of `range` holds in that range shared locks. */
void etcd_lock_list_downgrade(GArray *list, const QfsLock *range);
/* Returns a lock in `list` that conflicts with `lock` (borrowed), or NULL if there is none.
 * `is_local` means that both come from the same host, in which case locks of the same owner do
 * not conflict. */
const QfsLock *etcd_lock_list_conflict(const GArray *list, const QfsLock *lock, gboolean is_local);

/* The information that is stored in etcd together with a list of locks. */
typedef struct {
  guint64 session;     /* The session that holds the locks, or 0 if the value is corrupt. */
  gboolean is_closing; /* Some of the locks may be about to be released (QFS_LOCK_CLOSING). */
} EtcdLockHeader;

/* Encodes a lock list for etcd. Owners and process IDs are omitted, because they mean nothing to
 * other hosts. */
GBytes *etcd_lock_list_encode(const GArray *list, EtcdLockHeader header);
/* Decodes a lock list, and its header into *out_header (optional). A corrupt value yields
 * exclusive locks on the whole file. */
GArray *etcd_lock_list_decode(GBytes *value, EtcdLockHeader *out_header);
