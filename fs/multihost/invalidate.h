/* invalidate.h - applies changes made by other hosts to this mount's caches.
 *
 * This module is the change listener of a multi-host store. It marks keys as changed
 * (coherence.h), updates the keys of moved inodes (moves.h), and invalidates the kernel's
 * caches. It never exposes a new version, because other hosts may still show the old one until
 * an engine request returns the new one (cluster/multihost.h).
 *
 * Threading: the listener never waits for a request or for a kernel lock. It waits only for a
 * reader that has just opened a cached file which is being replaced, and for at most half a
 * second. It cannot fail.
 */
#pragma once

#include "fs/open_files/handle.h"

/* Processes the `n` writes of another host's transaction; see QfsForeignFunc. If `n` is 0, any
 * key may have changed. Takes fs->lock. */
void qfs_invalidate_changed(QfsFs *fs, const QfsForeignWrite *writes, guint n);
