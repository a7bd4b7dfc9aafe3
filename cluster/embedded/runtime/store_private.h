/* store_private.h - the state of an open store, and the steps of qfs_store_open. Private to the files
 * store*.c. The steps run on the opening thread, block on the disk, and fail with a QFS_ENGINE_ERROR. */
#pragma once

#include "cluster/embedded/runtime/store.h"
#include "cluster/embedded/runtime/store_guard.h"

struct QfsStore {
  char *dir;
  /* Guards `conf` and store.conf once the store is serving. It is held across disk writes, which
   * may hang. */
  GMutex conf_lock;
  /* Contents of store.conf. Its node_dirs has only the directories that were named explicitly. */
  QfsStoreConf conf;
  char *damage; /* Why the store.conf that the open found is unusable, or NULL. */
  /* Nodes whose eviction may have lost data, to be recorded in store.conf. This field and
   * evicted_ms are atomic. */
  QfsNodeSet evicted_nodes;
  gint64 evicted_ms;
  guint nodes, replicas; /* Numbers of nodes and replicas that this mount requests. */
  /* Contents of the store.conf left by an interrupted attempt to create the store. Its `nodes`
   * is 0 if there was no such attempt. */
  QfsStoreConf unfinished;
  /* Background check that recreates store.conf and the lock file if they vanish. NULL before the
   * store is ready and for a temporary store. */
  QfsStoreGuard *guard;
  char *node_dirs[QFS_NODES_MAX];
  /* The directories that store.conf named before the mount options were applied, or NULL. */
  char *saved_dirs[QFS_NODES_MAX];
  /* For each node, the directory from which qfs_store_open moved the node's replica, or NULL. */
  char *previous_dirs[QFS_NODES_MAX];
  /* The moved nodes whose old files are kept, because they could not be read completely. */
  QfsNodeSet unread;
  QfsNodeSet placed; /* See qfs_store_placed_nodes. */
  gboolean is_new;
  /* TRUE if replicas were found in each other's directories, so that node_dirs differs from
   * store.conf. */
  gboolean is_exchanged;
  gboolean ready;
  int lock_fd;
  gboolean made_lock;
  GPtrArray *made_dirs; /* Paths of the directories that qfs_store_open created, parents first. */
};

/* ---- store_dirs.c ---- */

void qfs_store_set_errno_error(GError **error, const char *what, const char *path, int err);
gboolean qfs_store_sync_dir(const char *path, GError **error);
/* Creates `path` and any missing parents. Each parent is synced, so that a power failure cannot
 * lose a new directory together with the files synced below it. */
gboolean qfs_store_make_dirs(QfsStore *store, const char *path, GError **error);
/* Returns TRUE if this store may be a copy of another store and node_dir lies outside the
 * store's directory. node_dir may then belong to the original store. */
gboolean qfs_store_may_be_of_original(const QfsStore *store, const QfsStoreConf *conf,
                                      const char *node_dir);
/* Sets *out_holds to whether `dir` holds a replica. Fails if an error makes it impossible to
 * tell. */
gboolean qfs_store_look_for_replica(const char *dir, gboolean *out_holds, GError **error);
gboolean qfs_store_parent_is_there(const QfsStore *store, guint node, GError **error);

/* ---- store_move.c ---- */

gboolean qfs_store_relocate_replicas(QfsStore *store, const QfsEngineConfig *config,
                                     char *const *previous_dirs, GError **error);
/* Refuses to change the number of nodes or replicas unless a majority of the nodes have a replica
 * on disk. Whether they are usable is found out later, when the engine starts. */
gboolean qfs_store_check_resize(const QfsStore *store, char *const *previous_dirs, GError **error);
/* Assigns each node the directory that holds its replica, according to the node number recorded
 * in each replica. The function swaps pairs of entries in node_dirs, and each swap matches at
 * least one node with its replica. A replica that is left unmatched is a duplicate of another
 * one. */
void qfs_store_find_replicas(QfsStore *store);
/* Fails if some node directories hold the wrong replicas and no majority of the nodes has the
 * right ones. A node can quarantine a wrong replica and be rebuilt only if such a majority
 * exists. Without a majority, disks are missing or store.conf belongs to another store. */
gboolean qfs_store_check_owners(const QfsStore *store, GError **error);

/* ---- store_schemas.c ---- */

/* Refuses a store whose replicas all have schemas that this version of quorumfs does not support.
 * If only some replicas have such a schema, their nodes deal with that themselves. */
gboolean qfs_store_check_schemas(const QfsStore *store, GError **error);
/* Refuses a read-only mount that would resize the store, move a replica or convert one, because the
 * store would not be the same afterwards. */
gboolean qfs_store_check_read_only(const QfsStore *store, const QfsEngineConfig *config,
                                   char *const *previous_dirs, GError **error);
/* Checks that all nodes have the space for their conversion, before the first one is converted. The
 * nodes convert one at a time, so a shared disk needs space for one copy and for the growth of the
 * other replicas. Once a majority is converted, the store works, so the check no longer fails: each
 * remaining node waits for space on its own. */
gboolean qfs_store_check_conversion(const QfsStore *store, GError **error);

/* Fails if a node has the mark of a move. */
gboolean qfs_store_check_nodes_not_moved(const QfsStore *store, GError **error);
/* Removes those marks from a store that has been revived, perhaps while the disk of a node was away. */
void qfs_store_unmark_nodes(const QfsStore *store);
