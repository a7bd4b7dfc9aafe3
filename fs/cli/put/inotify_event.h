/* inotify_event.h - notifies the inotify watchers of a directory that `put` has changed a key.
 *
 * The daemon cannot raise inotify events, but opening the file for writing and closing it raises
 * IN_CLOSE_WRITE without another version. Failures are ignored, because the put has succeeded.
 */
#pragma once

#include "fs/cli/client/path.h"

/* Raises the event for the key of `found`. That can wait for other changes in its directory. */
void cli_raise_inotify_event(const CliPath *found);
/* Likewise, but returns by the monotonic time `until_us`. The event may then come later. */
void cli_raise_inotify_event_until(const CliPath *found, gint64 until_us);
