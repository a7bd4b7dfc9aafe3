/* process_maps.h - finds out whether a client process has mapped a file for writing.
 *
 * Threading: any thread may call the function. It waits for a lock that a thread of that process can hold
 * during a page fault.
 */
#pragma once

#include <glib.h>
#include <sys/types.h>

typedef enum { QFS_MAPS_UNKNOWN, QFS_MAPS_WRITABLE, QFS_MAPS_NONE } QfsMaps;

/* Looks for a writable shared mapping of the file `ino` on the device 0:`minor`. */
QfsMaps qfs_process_find_mapping(pid_t thread, guint minor, guint64 ino);
