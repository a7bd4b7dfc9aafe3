/* store_conf.h - the file `store.conf` of a store: what it is, before any replica is opened.
 *
 * A GLib key file with one group:
 *     [store]
 *     format=1                     this layout; a higher number is refused
 *     uuid=...                     identity of the store
 *     nodes=5                      as asked for last: data may still move
 *     replicas=3
 *     places=7                     while it does: nodes that may hold something, if more than
 *                                  `nodes`
 *     state=creating | ready       creating: nothing was ever acknowledged, so it may be made anew
 *     directory=/srv/kv            where the store was when this was written, without symbolic
 *                                  links
 *     identity=8:1 1234 17000.5    device, inode and time of birth of that directory
 *     given_up=7                   nodes (bit i-1: node i) with which data may have been lost for
 *                                  good, until somebody has seen that
 *     given_up_ms=1766480000000    ... and when the first of them was given up
 *     node2=/disk2/qfs             only for nodes that are not in their default place, `node-I`;
 *                                  ./NAME below the store
 *
 * A path that is not UTF-8 has \ooo for each byte that is not ASCII.
 *
 * A copy of the store is told from the original by `directory` and `identity`: both are others. If
 * only one is, the store was moved, has several names, or its disk has got another device number.
 *
 * Replaced as a whole: written beside, synced, renamed, directory synced.
 *
 * `replica.conf` beside each replica is a copy, as of the last time that the replica was opened:
 * any node leads to the others when the store's directory is lost (store_recovery.h).
 * Threading: the functions are pure apart from the file. Errors: QFS_ENGINE_ERROR, one line.
 */
#pragma once

#include "cluster/engine.h"

G_BEGIN_DECLS

#define QFS_STORE_FORMAT 1

typedef struct {
  char uuid[37];
  guint nodes, replicas;
  guint places; /* never less than nodes */
  gboolean creating;
  QfsNodeSet given_up; /* with data that may have been lost; 0: none, or somebody has seen it */
  gint64 given_up_ms;  /* wall clock */
  char *node_dirs[QFS_NODES_MAX]; /* absolute; NULL: default */
  char *directory; /* set by reading: where the store was; NULL: an older version did not note it */
  /* set by reading: this may be a copy of the store that was there, or it was moved */
  gboolean is_moved;
} QfsStoreConf;

void qfs_store_conf_clear(QfsStoreConf *conf);

/* TRUE with *out_found FALSE: there is no such file. *out is set only when it was found. */
gboolean qfs_store_conf_read(const char *dir, QfsStoreConf *out, gboolean *out_found,
                             GError **error);
/* Notes that the store is in `dir`, too. Durable when it returns TRUE; does nothing when the file
 * already says so. */
gboolean qfs_store_conf_write(const char *dir, const QfsStoreConf *conf, GError **error);

/* The text of the file, newly allocated; and the other way round: FALSE where it is damaged. */
char *qfs_store_conf_to_text(const char *dir, const QfsStoreConf *conf);
gboolean qfs_store_conf_from_text(const char *dir, const char *text, QfsStoreConf *out,
                                  GError **error);

/* The copy beside the replica in `node_dir`, of the store in `dir`. FALSE: there is none that can
 * be read. */
gboolean qfs_store_conf_read_copy(const char *dir, const char *node_dir, QfsStoreConf *out);
/* Where it fails there is no copy, or an older one. */
void qfs_store_conf_write_copy(const char *node_dir, const char *text);

G_END_DECLS
