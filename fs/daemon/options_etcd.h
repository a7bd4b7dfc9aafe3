/* options_etcd.h - the mount options that are specific to the etcd engine. Only options.c uses
 * this header, and the threading rules of options.h apply.
 *
 * Errors: errors are in the domain QFS_OPTIONS_ERROR. A message never quotes a URL or a user
 * name, because either might contain a password.
 */
#pragma once

#include "cluster/multihost.h"

G_BEGIN_DECLS

/* Initializes `config` with the default values. */
void qfs_etcd_options_init(QfsEtcdConfig *config);
/* Frees the strings that `config` owns. */
void qfs_etcd_options_clear(QfsEtcdConfig *config);

/* Returns TRUE if `name` is an option of the etcd engine. */
gboolean qfs_etcd_options_has(const char *name);
/* Sets the etcd option `name`; `value` is NULL if the option had no '='. Returns the newly
 * allocated text under which the option should be saved, with any path made absolute. On
 * failure, returns NULL and sets *error. */
char *qfs_etcd_options_set(QfsEtcdConfig *config, const char *name, const char *value,
                           GError **error);
/* Checks that the etcd options are complete and consistent with each other. */
gboolean qfs_etcd_options_check(const QfsEtcdConfig *config, GError **error);

/* If the unknown option `name` looks like a secret or a URL, returns a static error message that
 * explains the correct usage. Otherwise returns NULL. */
const char *qfs_etcd_options_hint(const char *name);

G_END_DECLS
