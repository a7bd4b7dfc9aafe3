/* sweep.h - deletes the historical versions that no snapshot needs, and counts the disk space of
 * the rest.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "storage/record/record.h"

/* Starts or continues a sweep, which deletes the historical versions that no snapshot needs, if
 * one is due. */
void qfs_sweep_consider(QfsCoordinator *c);
void qfs_sweep_stop(QfsCoordinator *c);
/* Requests a sweep for unneeded historical versions because a snapshot has been deleted.
 * `is_urgent` means that a request waits for the disk space. */
void qfs_sweep_want(QfsCoordinator *c, gboolean is_urgent);
/* Adds `bytes` to the disk usage of each snapshot taken between the sequence numbers `birth` and
 * `until`. Does nothing unless a history sweep is running. */
void qfs_sweep_count(QfsCoordinator *c, guint64 birth, guint64 until, guint64 bytes);
/* Attributes `bytes` to the file of the historical version `version` (usage.h), unless a named snapshot
 * was taken between `birth` and `until`. Does nothing unless a history sweep is running. */
void qfs_sweep_attribute(QfsCoordinator *c, const QfsRecord *version, guint64 birth, guint64 until,
                         guint64 bytes);
