/* descendants.h - signals all descendants of this process, or of the holders of a socket. */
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
/* Sends SIGKILL to the processes that have the socket with this inode number open, and to their descendants.
 * It misses a new process too, and a holder whose descriptors this process may not see. */
void lock_kill_holders(guint64 socket_ino);
