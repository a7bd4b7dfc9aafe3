/* option_table.h - the table of the options that describe one mount, and the help text that is
 * generated from it. The options that describe the store are in cluster/settings.h.
 *
 * Errors: errors are in the domain QFS_OPTIONS_ERROR. A message never quotes a URL or a user
 * name, because either might contain a password.
 *
 * Threading: the rules of options.h apply.
 */
#pragma once

#include "fs/daemon/options.h"

typedef enum { QFS_FOR_ANY_ENGINE, QFS_FOR_EMBEDDED, QFS_FOR_ETCD } QfsOptionScope;

typedef struct QfsOption QfsOption;

/* Sets *error to the formatted message and returns FALSE. */
gboolean qfs_option_fail(GError **error, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* Returns the option called `name`, or NULL if there is none. */
const QfsOption *qfs_option_find(const char *name);
/* Returns the engines to which `option` applies. */
QfsOptionScope qfs_option_scope(const QfsOption *option);
/* Appends the names of all options to `names`. The strings are static. */
void qfs_option_list_names(GPtrArray *names);

/* Parses `value` and stores it in the member of `options` that belongs to `option`. `name` is
 * the option's name, such as "node3", and `value` is NULL if the option had no '='. Unless the
 * option selects the store or its layout, it is also appended to options->others, which is saved
 * for remounting after a crash. */
gboolean qfs_option_set(QfsOptions *options, const QfsOption *option, const char *name,
                        const char *value, GError **error);

/* Sets all options that have a default to that value. */
void qfs_option_set_defaults(QfsOptions *options);
/* Frees the strings in `options` that hold the values of the options in the table. */
void qfs_option_clear_all(QfsOptions *options);

/* If the unknown option `name` looks like a secret or a URL, returns a static error message that
 * explains the correct usage. Otherwise returns NULL. */
const char *qfs_option_hint(const char *name);
