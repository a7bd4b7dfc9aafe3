/* etcd_module.h - the interface that the etcd module exports to qfs_engine_open_etcd. */
#pragma once

#include "cluster/engine.h"
#include "cluster/module.h"

typedef struct {
  /* The module's build hash. This must remain the first member in all versions. */
  const char *build;
  QfsEngine *(*open)(const QfsEngineConfig *config, GError **error);
} QfsEtcdModule;

extern __attribute__((visibility("default"))) const QfsEtcdModule qfs_etcd_module;
