/* etcd_module.c - opens the etcd engine, which is in a module. */
#include "cluster/etcd_module.h"

QfsEngine *qfs_engine_open_etcd(const QfsEngineConfig *config, GError **error) {
  static const QfsModule wanted = {.file = "quorumfs-etcd.so",
                                   .symbol = "qfs_etcd_module",
                                   .feature = "the etcd engine",
                                   .option = "engine=etcd,..."};
  const QfsEtcdModule *module = qfs_module_load(&wanted, error);
  return module != NULL ? module->open(config, error) : NULL;
}
