/* scan.h - the daemon's side of .quorumfs/scan. fs/util/scan_message.h describes the protocol.
 *
 * The threading and error rules of control.h apply. An overlapping call on one handle fails with EBUSY.
 */
#pragma once

#include "fs/control/control.h"

typedef struct ControlScan ControlScan;

/* Creates the state of one open handle. `caller` is copied. A trusted caller may read snapshots, and
 * has no limit on memory. */
ControlScan *control_scan_new(QfsEngine *engine, const QfsCaller *caller, gboolean is_trusted);
void control_scan_free(ControlScan *scan);
/* Appends bytes to the request. Returns 0 or an errno value. */
int control_scan_write(ControlScan *scan, gconstpointer bytes, gsize len);
/* Implements qfs_control_read. The offset must lie in or directly after the data of the last read. */
void control_scan_read(ControlScan *scan, off_t offset, gsize size, const gint *is_interrupted,
                       QfsControlReadDone done, gpointer user_data);

/* Returns the state that `file` owns if it is the file `scan` or its public counterpart, or else NULL. */
ControlScan *qfs_control_scan_of(QfsControlFile *file);
