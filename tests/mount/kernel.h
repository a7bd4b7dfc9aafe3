/* kernel.h - what the tests ask of the running kernel. */
#pragma once

#include <glib.h>
#include <stdio.h>
#include <sys/utsname.h>

/* May a file be mapped MAP_SHARED that is read past the page cache? Before, mmap(2) fails with
 * ENODEV. */
static inline gboolean linux_has_direct_maps(void) {
  struct utsname name;
  guint major = 0, minor = 0;
  return uname(&name) == 0 && sscanf(name.release, "%u.%u", &major, &minor) == 2 &&
         (major > 6 || (major == 6 && minor >= 6));
}
