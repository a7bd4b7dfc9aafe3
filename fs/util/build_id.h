/* build_id.h - identifies the build of the running program. Builds that differ in any way have
 * different ids. The function cannot fail and may be called from any thread. */
#pragma once

#include <glib.h>

/* Returns the first 12 hexadecimal digits of the build id that the linker recorded, or "unknown"
 * if there is none. The caller frees the result. */
char *qfs_build_id(void);
