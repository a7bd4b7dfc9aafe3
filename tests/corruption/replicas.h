/* replicas.h - checks the files of a closed store without the engine. */
#pragma once

#include <glib.h>

/* Calls fail() unless all of the following holds:
 * - Each database passes `PRAGMA integrity_check` as the sqlite3 shell would run it.
 * - No row of any node is corrupt.
 * - All replicas of a key have the same version of it, and all replicas of a large value have the
 *   chunks that its records refer to. Any `replicas` - 1 nodes can therefore be lost. */
void check_replicas(const char *store, guint nodes, guint replicas);
