/* disk_space.h - writes where disks fill up: disk_space.c. */
#pragma once

#include "cluster/replicas/replication/op.h"

G_BEGIN_DECLS

/* May so many bytes be sent to the holders of the hash? FALSE: the op is parked, or was refused
 * with QFS_NO_SPACE. */
gboolean qfs_space_for(QfsCoordinator *c, QfsOp *op, guint64 hash, gsize payload);
/* Can the others take the place of this node, whose disk is full, and the payload? */
gboolean qfs_space_without(const QfsCoordinator *c, const QfsPeer *full, gsize payload);
/* How many of the wanted rows a collector may delete with one message: at least some. */
guint qfs_space_rows(const QfsCoordinator *c, guint wanted);
/* Room is being made, and who lacks space since then should ask again. */
gboolean qfs_space_may_come(const QfsCoordinator *c, gint64 since_us);

G_END_DECLS
