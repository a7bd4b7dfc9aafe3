/* process_limits.h - what the system grants this process: open files, memory, threads.
 *
 * A limit that is too low shows late, as an error of whatever disk is used next. So it is looked at
 * first, and named. A limit of the sizes of files is no such one: it is a full disk to the store.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* Raises soft limits as far as that is allowed. FALSE: one is too low to serve a store of so many
 * nodes; *error (G_FILE_ERROR) names it. Before other threads are started. */
gboolean qfs_limits_prepare(guint nodes, GError **error);

G_END_DECLS
