/* descendants.h - signals all descendants of this process. */
#pragma once

#include <glib.h>

/* Sends the signal `number` to every descendant that this process may signal, continues those that are
 * stopped, and adds their IDs to the empty set `tree`. A process that is created meanwhile may be missed,
 * so repeat the call until no child is left. The caller must be a subreaper (see
 * prctl(2)), or else orphans escape. Reads only /proc, never waits for a process, and reports no errors.
 * Returns the ID of a descendant that may not be signalled, or 0. */
int lock_signal_descendants(int number, GHashTable *tree);
/* Likewise for the children whose IDs are not in the set `signalled`, to which it adds them. */
int lock_signal_children(int number, GHashTable *signalled);
