/* settings.h - the store's settings (cluster/settings.h), which all hosts share.
 *
 * Each saved setting is a key in ETCD_SETTINGS, so every host has it in its mirror. The creation of
 * the store and a request (requests/configure.c) save settings, and nothing deletes one. A setting
 * that was never saved has its default, whatever this host's mount options say, because any host may
 * discard data on behalf of all.
 *
 * A component keeps a pointer to `current`, and calls qfs_settings_get on it whenever it needs a
 * value. That costs an array access. The component must not keep the value, which may change at any
 * revision.
 *
 * Errors: a saved value that cannot be parsed counts as the maximum of its setting, with which the
 * hosts keep the most data. The status warns about it.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them blocks.
 */
#pragma once

#include "cluster/engine.h"
#include "cluster/etcd/session/mirror.h"

typedef struct {
  QfsSettings current; /* The settings that are in effect. */
  gint64 revision;     /* The revision at which a setting was last saved, or 0. */

  /* The remaining fields are private to settings.c. */
  const EtcdMirror *mirror;
  const QfsEngineConfig *config;
  const char *damaged; /* The name of a setting whose saved value is invalid, or NULL. */
} EtcdSettings;

/* Initializes the settings to their defaults. The arguments are borrowed. */
void etcd_settings_init(EtcdSettings *settings, const EtcdMirror *mirror,
                        const QfsEngineConfig *config);
/* Updates `current` after the mirror has applied `events`, which is NULL after a reload. */
void etcd_settings_follow(EtcdSettings *settings, const GArray *events);
/* Adds to `txn` a write of each setting that is set in `changes` and applies to stores in etcd. If
 * `unless_in` is not NULL, skips the settings that this mirror shows as saved, and makes the
 * transaction fail if one of the others has been saved since. */
void etcd_settings_put(const EtcdMirror *unless_in, EtcdTxn *txn, const QfsSettings *changes);
/* Warns if a saved value is invalid. */
void etcd_settings_status(const EtcdSettings *settings, QfsMultihostStatus *status);
