/* mem_replica.h - an in-memory replica, which is the reference model for the SQLite replica.
 *
 * It implements the QfsReplicaOps of storage/replica.h on a MemDisk. It uses no files and
 * injects no faults, and it fails only on rows that a test has corrupted. The caller closes a
 * replica with qfs_replica_close, and the disk must outlive its replicas. A disk and its
 * replicas are used on one thread.
 */
#pragma once

#include "mem_disk.h"

/* Opens the disk's only writer. Closing the writer rolls back an open transaction. */
QfsReplica *mem_replica_open(MemDisk *disk);
/* Opens a read-only replica. A disk may have any number of readers. */
QfsReplica *mem_replica_open_reader(MemDisk *disk);
