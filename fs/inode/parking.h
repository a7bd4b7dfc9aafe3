/* parking.h - calls that wait in the queue of an inode (fs/open_files/call.h). */
#pragma once

#include "fs/inode/call_and_handle.h"

QfsCall *qfs_call_ref(QfsCall *call);
void qfs_call_unref(QfsCall *call);
/* Invokes the call's `run` function. The caller must not hold fs->lock. */
void qfs_call_run(QfsCall *call);
void qfs_call_resume(gpointer call);   /* The same, as a callback. */
void qfs_calls_run(GSList *calls);     /* Runs each call in the list, then frees the list. */
void qfs_calls_resume(gpointer calls); /* The same, as a callback. */

/* Parks the call until the state of `inode` changes. If limit_us is positive, the call also wakes
 * after that time, with `waited` set; only one such timer is started per call. The caller must not
 * use the call after releasing fs->lock. */
QfsFlow qfs_call_park_locked(QfsCall *call, QfsInode *inode, gint64 limit_us);
/* Runs the call again at the monotonic time `at_us`, if it is parked then. */
void qfs_call_wake_at(QfsCall *call, gint64 at_us);
/* These functions end the call's wait on an inode. They return FALSE if it was not parked. */
gboolean qfs_call_unpark(QfsCall *call);
gboolean qfs_call_unpark_locked(QfsCall *call);
