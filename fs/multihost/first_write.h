/* first_write.h - keeps readers on other hosts from seeing the empty file of a quick `>`.
 *
 * CREATE stores an empty file, and overwrite holds (fs/open_files/overwrite_hold.h) are local to one
 * mount. The new file therefore carries a mark, which any change to it removes. The etcd engine's guide
 * (cluster/etcd/README.md) specifies the mark.
 */
#pragma once

#include "fs/open_files/call.h"

/* Marks the attributes of a file that a `>` is about to create. All four times must be equal. */
void qfs_first_write_mark(QfsAttr *attr);

/* Suspends an open that can read while its file is marked and younger than overwrite_wait by the store's
 * clock. The change listener (invalidate.h) wakes it. The caller holds fs->lock. */
QfsFlow qfs_first_write_await_locked(QfsOpenCall *open);
