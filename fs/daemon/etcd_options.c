/* etcd_options.c - checks the combination of the etcd engine's mount options. See etcd_options.h. */
#include "fs/daemon/etcd_options.h"

#include "fs/daemon/option_table.h"

/* Checks the TLS options. Either all endpoints use TLS or none does, because one unencrypted
 * endpoint would defeat the protection of the others. */
static gboolean check_tls(const QfsEtcdConfig *config, GError **error) {
  const gboolean has_tls = g_str_has_prefix(config->endpoints[0], "https:");
  for (char **endpoint = config->endpoints; *endpoint != NULL; endpoint++)
    if (g_str_has_prefix(*endpoint, "https:") != has_tls)
      return qfs_option_fail(error, "option endpoints= cannot mix http:// and https:// URLs");
  if (!has_tls && (config->cacert != NULL || config->cert != NULL))
    return qfs_option_fail(error, "options cacert= and cert= require https:// endpoints");
  if ((config->cert == NULL) != (config->key == NULL))
    return qfs_option_fail(error, "options cert= and key= must be given together");
  return TRUE;
}

gboolean qfs_etcd_options_check(const QfsEtcdConfig *config, GError **error) {
  if (config->endpoints == NULL)
    return qfs_option_fail(error, "option engine=etcd requires the URLs of the etcd members, as in "
                                  "endpoints=https://a:2379+https://b:2379+https://c:2379");
  if (config->password_file != NULL && config->user == NULL)
    return qfs_option_fail(error,
                           "option password_file= requires login=, which has replaced user=");
  if (config->s3_url == NULL && (config->s3_region != NULL || config->s3_key_file != NULL))
    return qfs_option_fail(error, "options s3_region= and s3_key_file= require s3=");
  if (config->s3_cacert != NULL &&
      (config->s3_url == NULL || !g_str_has_prefix(config->s3_url, "s3+https:")))
    return qfs_option_fail(error, "option s3_cacert= requires s3=s3+https://...");
  return check_tls(config, error);
}
