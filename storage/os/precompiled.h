/* precompiled.h - the header that is compiled once for each library, because parsing GLib takes a
 * quarter of the time to compile a typical file. Each file still includes what it uses. */
#include <glib.h>
