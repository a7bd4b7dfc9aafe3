/* view_copy.h - serves the reads of a read view from the copy in memory (session/memory_copy.h).
 *
 * Suppose that a service reads a certificate and its key while etcd is down. The view is then the
 * revision at which the copy stands. The copy answers only as long as no commit has followed the view,
 * so it shows exactly what etcd would. Later reads of the view go to etcd. A file that looks expired
 * in such a view may have been renewed, which the reader must check (fs/control/scan.c).
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them blocks.
 */
#pragma once

#include "cluster/etcd/requests/call.h"

/* The files that one call has read from the copy. Zero it before its first use. */
typedef struct {
  GPtrArray *files; /* QfsRecord. NULL unless the copy serves the call. */
} EtcdViewCopy;

/* Returns the newest revision that the copy is known to show, or 0 if the copy is not whole. */
gint64 etcd_view_copy_revision(const EtcdHost *host);
/* Creates view->files and returns TRUE if the copy shows the revision that `call` asks for. The caller
 * must then add all its files in the same step. */
gboolean etcd_view_copy_begin(EtcdViewCopy *view, const EtcdCall *call);
/* Adds the file of `entry`, a slot of the copy, and returns it borrowed. If it is absent or corrupt,
 * answers the call with QFS_IO and returns NULL. */
const QfsRecord *etcd_view_copy_add(EtcdViewCopy *view, EtcdCall *call, const EtcdSlot *entry);
/* Returns TRUE if the call may show its files. Otherwise it must wait. */
gboolean etcd_view_copy_require_shown(EtcdCall *call);
void etcd_view_copy_clear(EtcdViewCopy *view);
