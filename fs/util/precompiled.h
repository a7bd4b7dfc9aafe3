/* precompiled.h - like storage/os/precompiled.h, for the files that use JSON-GLib and so parse all of
 * GIO's headers. */
#include <json-glib/json-glib.h>
