/* events.h - opens the stream of a store's changes, whose lines fs/control/events.h defines.
 *
 * Threading: any thread may call these functions. They block until the daemon responds.
 */
#pragma once

#include "fs/cli/client/failure.h"
#include "fs/cli/client/store.h"

/* Returns a descriptor of the events that the caller may see, or -1. Refuses a daemon of another protocol.
 * The error's code is an errno value, and its message has no subject. */
int cli_events_open(const CliStore *store, GError **error);
/* Returns TRUE if the caller gets all events of the store at `mountpoint`. */
gboolean cli_events_are_unfiltered(const char *mountpoint);
