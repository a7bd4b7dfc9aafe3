/* quota.h - how many bytes the values of the store take, and whether a write may add some: quota.c.
 *
 * One copy of each current value is counted: not the others, nor holes, names, attributes, or what
 * was replaced and is not yet given back to the disk.
 *
 * Invariants
 *  U1. `used` follows each acknowledgement. It begins with what the nodes count, and is that again
 *      whenever nothing is under way, so that what was recovered, repaired or given up without a
 *      request is in it then.
 *  U2. A write that makes its value longer reserves that before anything is sent: writes at the
 *      same time do not share space.
 *  U3. What adds nothing is never refused.
 */
#pragma once

#include "cluster/replicas/replication/op.h"

G_BEGIN_DECLS

typedef struct {
  gboolean is_known;
  guint64 used;     /* as long as it is known */
  guint64 reserved; /* by writes that are not acknowledged */
  /* the shortest write that was refused since one of its length had space; 0: none */
  guint64 refused;
} QfsQuota;

guint64 qfs_quota_used(const QfsCoordinator *c);
/* Bytes of a write that was refused, and would be again; 0: none, or there is space for it by
 * now. */
guint64 qfs_quota_lacks(const QfsCoordinator *c);
/* Does the write fit? FALSE: the op was answered. TRUE: what it adds is reserved, once, until the
 * op ends or qfs_quota_release. */
gboolean qfs_quota_admits(QfsCoordinator *c, QfsOp *op, const QfsTxnWrite *write);
void qfs_quota_release(QfsCoordinator *c, QfsOp *op);
/* `record` is acknowledged in place of `former`; either may be NULL. */
void qfs_quota_acked(QfsCoordinator *c, const QfsRecord *former, const QfsRecord *record);
/* A round of settling has ended: its answers told what the nodes count. */
void qfs_quota_settled(QfsCoordinator *c);

G_END_DECLS
