/* process_maps.h - finds out whether a client process has mapped a file for writing.
 *
 * Threading: any thread may call the function. It waits for a lock that a thread of that process can hold
 * during a page fault.
 */
#pragma once

#include <glib.h>
#include <sys/types.h>

typedef enum { QFS_MAPS_UNKNOWN, QFS_MAPS_WRITABLE, QFS_MAPS_NONE } QfsMaps;

/* Looks for a writable shared mapping of the file `ino` on the device 0:`minor`.
 *
 * If a long search finds none, *searched_pages becomes the size of the process's address space, and
 * otherwise 0. The search is skipped while the process has that size. This misses a mapping that has
 * replaced one of the same size. */
QfsMaps qfs_process_find_mapping(pid_t thread, guint minor, guint64 ino, guint64 *searched_pages);
