/* kernel.h - lets tests detect features of the running kernel. It has no state and is
 * thread-safe. */
#pragma once

#include <glib.h>
#include <stdio.h>
#include <sys/utsname.h>

/* Returns TRUE if FUSE allows MAP_SHARED on a descriptor that bypasses the page cache. Before
 * Linux 6.6, such an mmap(2) fails with ENODEV. */
static inline gboolean linux_has_direct_maps(void) {
  struct utsname name;
  guint major = 0, minor = 0;
  return uname(&name) == 0 && sscanf(name.release, "%u.%u", &major, &minor) == 2 &&
         (major > 6 || (major == 6 && minor >= 6));
}
