/* etcd_module.h - what the module of the etcd engine exports to qfs_engine_open_etcd.
 *
 * The engine is a module so that no other use of the program loads its libraries. Program and
 * module share structures, so both must come from one build.
 */
#pragma once

#include "cluster/engine.h"

#define QFS_ETCD_MODULE_FILE "quorumfs-etcd.so"

/* A digest of the module's object files. The build compiles it into both. */
extern const char qfs_etcd_build[];

typedef struct {
  const char *build; /* stays the first member in all versions */
  QfsEngine *(*open)(const QfsEngineConfig *config, GError **error);
} QfsEtcdModule;

extern __attribute__((visibility("default"))) const QfsEtcdModule qfs_etcd_module;
