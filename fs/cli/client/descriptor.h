/* descriptor.h - opens files below a directory without following links, and closes descriptors.
 *
 * Threading: any thread may call these functions.
 */
#pragma once

#include <glib.h>
#include <sys/types.h>

/* A file descriptor that g_auto closes, or -1. Closing it preserves errno. */
typedef int CliFd;
void cli_fd_close(CliFd fd);
G_DEFINE_AUTO_CLEANUP_FREE_FUNC(CliFd, cli_fd_close, -1)
/* Closes the descriptor in *place, unless that is -1, and stores `fd` there. */
void cli_fd_replace(int *place, int fd);

/* Opens the relative `path` below the directory `top` with the open(2) flags `flags`. The path may
 * have any length but no "..", and "" means `top` itself. Returns a descriptor, or -1 and sets errno,
 * which is ELOOP or ENOTDIR for a symbolic link and EXDEV for a mount point. */
int cli_open_below(int top, const char *path, int flags);
/* Like openat(2), but follows no symbolic link. Unlike cli_open_below, it crosses mounts. */
int cli_open_without_links(int dir, const char *path, int flags);
/* Returns the device of an open file, without asking its file system. */
dev_t cli_device_of(int fd);
