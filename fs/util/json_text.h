/* json_text.h - serializes JSON. All JSON that quorumfs outputs passes through this function, so
 * the code that builds a document may use any bytes, such as a file name, as a string. The function
 * cannot fail and may be called from any thread. */
#pragma once

#include <json-glib/json-glib.h>

/* Returns `node` as newly allocated, valid JSON that ends in a newline. It is a single line unless
 * `pretty` is set. In strings, bytes that are not valid UTF-8 are replaced with U+FFFD, and all
 * control characters are escaped. A member NAME whose string, or array of strings, has such bytes is
 * followed by a member NAME_uri with the exact bytes, percent-encoded as in RFC 3986. */
char *qfs_json_text(JsonNode *node, gboolean pretty);
