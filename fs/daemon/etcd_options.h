/* etcd_options.h - checks the combination of the etcd engine's mount options. Only options.c uses
 * this header, and the rules of options.h for errors and threading apply. */
#pragma once

#include "cluster/multihost.h"

/* Checks that the etcd options are complete and consistent with each other. */
gboolean qfs_etcd_options_check(const QfsEtcdConfig *config, GError **error);
