/* disk_private.h - functions shared by the files that implement disk.h.
 *
 * disk.c creates, damages and inspects a disk. fault_replica.c implements the fault-injecting
 * replica that a node uses. disk_corrupt.c corrupts and changes single rows. The invariants and the
 * rules for threading and errors are those of disk.h.
 */
#pragma once

#include "disk.h"

/* Wraps `real` in a replica that injects the disk's faults and checks each step. Takes ownership
 * of `real`. */
QfsReplica *sim_fault_replica_new(SimDisk *disk, QfsReplica *real, gboolean reader);

/* Returns the SQLite reader that the checks use, or NULL if the replica is unreadable. The disk
 * owns the reader. */
QfsReplica *sim_disk_peek(SimDisk *disk);
/* Notes that the disk has a corrupt row or a placeholder, which sim_disk_has_bad_rows then looks
 * for. The node counts as having lost data. */
void sim_disk_note_bad_row(SimDisk *disk, const QfsBadRow *bad);
/* Closes the SQLite readers that the checks use. */
void sim_disk_close_peeks(SimDisk *disk);
