/* options_etcd.h - the mount options that only the etcd engine has; for options.c.
 *
 * No error repeats a URL or a user's name: a password may have been written into it.
 */
#pragma once

#include "cluster/multihost.h"

G_BEGIN_DECLS

void qfs_etcd_options_init(QfsEtcdConfig *config); /* the defaults */
void qfs_etcd_options_clear(QfsEtcdConfig *config);

gboolean qfs_etcd_options_has(const char *name);
/* Sets such an option; `value` is NULL if there was no '='. Returns the option as it is to be
 * remembered, with an absolute path, newly allocated. NULL: *error. */
char *qfs_etcd_options_set(QfsEtcdConfig *config, const char *name, const char *value,
                           GError **error);
/* Do the options fit each other? */
gboolean qfs_etcd_options_check(const QfsEtcdConfig *config, GError **error);

/* What to tell about an unknown option that is a secret or a URL, static; else NULL. */
const char *qfs_etcd_options_hint(const char *name);

G_END_DECLS
