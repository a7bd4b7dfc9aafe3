/* secret_file.h - reads a file that holds a password or a key, and checks that it is private. */
#pragma once

#include <glib.h>

/* Returns the newly allocated content of the file `path` without a byte-order mark and trailing
 * line breaks. Error messages name the mount option `option`, and never include the secret. */
char *secret_file_read(const char *option, const char *path, GError **error);

/* Returns NULL if the file `path` is private or cannot be examined. Otherwise it returns a static text
 * that says how this process's user can get a private one. A file is private in any of these cases:
 * - Only its owner, its group and this user may read or write it. Kubernetes grants a pod access
 *   through the group, and systemd grants it to a service through an ACL.
 * - Only such users may enter one of the directories above it, and it has no other name.
 * - It is mounted read-only on its own, as Docker does with a secret, whose mode is then 444. */
const char *secret_file_privacy_advice(const char *path);
