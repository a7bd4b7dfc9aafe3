/* invalidate.h - the listener of a shared store: what a change by another host does to this mount.
 *
 * It marks keys (validity.h), moves inodes (relocate.h) and has the kernel forget. It shows no
 * record (cluster/multihost.h S5), and waits for no request and no lock of the kernel. It waits only
 * for who has just opened a cached value that is replaced, half a second at most.
 */
#pragma once

#include "fs/file/handle.h"

G_BEGIN_DECLS

/* As QfsForeignFunc. */
void qfs_foreign_changed(QfsFs *fs, const QfsForeignWrite *writes, guint n);

/* Before a read(2) at `offset`. A reader finishes the version that it began, however slowly, when
 * another host replaces the value. It sees at once what another host writes in place. Returns what
 * qfs_fs_drop_pins gets after unlocking. */
GSList *qfs_foreign_check_pin_locked(QfsHandle *handle, guint64 offset);

G_END_DECLS
