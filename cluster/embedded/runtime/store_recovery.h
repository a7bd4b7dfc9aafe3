/* store_recovery.h - recovers a store's configuration from its nodes when store.conf is damaged
 * or lost, or the whole store directory is lost.
 *
 * Each node's copy of store.conf names the directories of the other nodes, so finding one node is
 * enough to find them all. A copy counts only if it is intact and belongs to the same store as the
 * replica next to it. If there is no such copy and store.conf is missing, the configuration is
 * reconstructed from a majority of the replicas. If there is no such copy and store.conf is
 * damaged, the recovery fails, because it would discard the settings in that file without the
 * user's consent.
 *
 * The caller must hold the store's lock and have no replica open. Only qfs_store_load_conf and
 * the functions that are declared in cluster/engine.h need no lock. The functions
 * block on file access and report errors as QFS_ENGINE_ERROR.
 */
#pragma once

#include "cluster/embedded/runtime/store_conf.h"
#include "storage/os/plain_file.h"

/* Works like qfs_store_conf_read, but treats a store.conf that is damaged, or was copied here from
 * another store, as missing. In that case sets *out_damage to the newly allocated reason, and
 * otherwise to NULL. */
gboolean qfs_store_load_conf(const char *dir, QfsStoreConf *out, gboolean *out_found,
                             char **out_damage, GError **error);

/* Reconstructs the configuration of the store in `dir`. Looks for nodes in the directories that the
 * user gave, in the default directories, and wherever the copies of store.conf point. `named[i]` is
 * the directory given for node i + 1, or NULL. Sets *out_found to FALSE if no replica exists. If
 * too few replicas exist, returns FALSE with an error that names the missing nodes. `damage` is
 * *out_damage of qfs_store_load_conf. If it is not NULL, the function also fails if no node has an
 * intact copy of store.conf. *out receives no settings; the caller gets them with
 * qfs_store_adopt_newer_settings. */
gboolean qfs_store_recover_conf(const char *dir, char *const *named, const char *damage,
                                QfsStoreConf *out, gboolean *out_found, GError **error);

/* Replaces the settings in `conf` with those in the copy of store.conf in node_dir, if that copy
 * belongs to the same store and has a higher revision. Returns TRUE if it did. */
gboolean qfs_store_adopt_newer_settings(const char *dir, const char *node_dir, QfsStoreConf *conf);

/* Returns newly allocated advice for an error message, for the case that node_dir holds a
 * replica that does not belong to the store in `dir`. The advice explains how to mount the store
 * to which the replica belongs. */
char *qfs_store_foreign_advice(const char *dir, const char *node_dir);

/* Returns the default directory of `node` in the store `dir`, newly allocated. */
char *qfs_default_node_dir(const char *dir, guint node);
/* Tests whether node_dir contains a replica.db. */
QfsPresence qfs_find_replica(const char *node_dir);
/* Like qfs_find_replica, but returns FALSE if an error makes it impossible to tell. A caller must
 * therefore not delete or overwrite anything because of a FALSE result. */
gboolean qfs_holds_replica(const char *node_dir);
/* Appends the mount option for a node's directory to the list `options`, quoted for a shell. */
void qfs_append_node_option(GString *options, guint node, const char *node_dir);
