/* mappings.h - lets only one host at a time map a file for writing.
 *
 * A shared mapping is memory of one kernel, which writes it back late and in whole pages. A change by
 * another host would be missed or overwritten. The mount therefore takes the file's mapping lock
 * (cluster/multihost.h) before such a mapping gets its first page.
 *
 * The kernel reports neither mmap(2) nor the first store to a page. But mmap(2) drops the pages of a file
 * that is open for writing, so a READ into the page cache always follows. /proc then shows whether it
 * serves a writable shared mapping. If /proc gives no answer, it is assumed to.
 *
 * Programs that lock the whole file through a read-write descriptor take turns by themselves, and call
 * msync(2) before they unlock. Their file needs no mapping lock, which would deadlock with their own,
 * until a page is written back while none of them has the exclusive lock. SQLite, LMDB and TDB lock ranges.
 *
 * Invariants
 * - Otherwise, pages are written back only under the mapping lock. A mapping that has become writable
 *   unnoticed, as through mprotect(2), takes it only then. A page that another host has changed until then
 *   is refused (fs/inode/stale_pages.h).
 * - The lock lasts until the file's last read-write handle is released, which follows the write-back.
 *
 * Threading: the caller must not hold fs->lock.
 *
 * Errors: a call that cannot get the lock within QFS_MAPPING_WAIT_US fails, so a fault gives SIGBUS. That
 * needs a descriptor from before the other host's lock, because later opens fail (programs.h).
 */
#pragma once

#include "fs/open_files/call.h"

/* Calls `then` once the READ `call` may fill pages. */
void qfs_mappings_before_fill(QfsCall *call, QfsCallRun then);
/* Calls `then` once the WRITE `call` may store the pages of a mapping without a lock on the whole file. */
void qfs_mappings_before_write_back(QfsCall *call, QfsCallRun then);
