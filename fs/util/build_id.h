/* build_id.h - which build of the program is running: two that differ in anything have different
 * ids. Any thread. */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* The first 12 hexadecimal digits of what the linker noted in the program; "unknown" where it noted
 * nothing. Newly allocated. */
char *qfs_build_id(void);

G_END_DECLS
