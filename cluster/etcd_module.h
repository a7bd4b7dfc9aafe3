/* etcd_module.h - the interface that the loadable etcd module exports to qfs_engine_open_etcd.
 *
 * The etcd engine is a separate module so that the program loads its libraries only when it
 * mounts an etcd store. The program and the module share structure layouts, so both must come
 * from the same build. Loading a module from another build fails with an error. A build that lacks
 * those libraries has no module.
 */
#pragma once

#include "cluster/engine.h"

#define QFS_ETCD_MODULE_FILE "quorumfs-etcd.so"

/* A hash of the module's object files. It is compiled into both the program and the module, so
 * that a mismatch can be detected. */
extern const char qfs_etcd_build[];

typedef struct {
  /* The module's build hash. This must remain the first member in all versions. */
  const char *build;
  QfsEngine *(*open)(const QfsEngineConfig *config, GError **error);
} QfsEtcdModule;

extern __attribute__((visibility("default"))) const QfsEtcdModule qfs_etcd_module;
