/* store_conf.h - the file `store.conf`, which describes a store before any replica is opened.
 *
 * The file begins with its checksum (storage/os/checked_file.h). It is a GLib key file with up
 * to two groups:
 *
 *   [store]
 *   format=1                   version of this layout; a higher number is refused
 *   uuid=...                   identity of the store
 *   nodes=5                    number of nodes last requested; data may still be moving
 *   replicas=3                 number of replicas per key last requested
 *   places=7                   number of nodes that may hold data, if more than `nodes`
 *   state=creating | ready     `creating`: no write was acknowledged, so it may be recreated
 *   atime=noatime | relatime   default of the store's mounts; relatime if the line is absent
 *   directory=/srv/kv          real path of the store when this file was written
 *   identity=8:1 1234 17000.5  device, inode and creation time of that directory
 *   given_up=7                 evicted nodes (bit i-1 is node i) with which data may have
 *                              been lost; kept until the operator dismisses the warning
 *   given_up_ms=1766480000000  time of the first of these evictions
 *   node2=/disk2/qfs           directory of a node, unless it is the default `node-I`;
 *                              written as ./NAME if it is inside the store
 *
 *   [settings]                 absent if no setting was ever given
 *   revision=1766480000000     increases with each change, so that the newest copy can be found
 *   history=30d                one line for each setting that was given (cluster/settings.h)
 *
 * A store.conf without a checksum may have been edited by hand. An unknown or repeated key then
 * counts as damage, and so does a slip in a node's path, such as a space at its end.
 *
 * In a path that is not valid UTF-8, each non-ASCII byte is written as \ooo.
 *
 * A copy of the store differs from the original in both `directory` and `identity`. If only one
 * of them differs, the store was moved, is reachable by several paths, or its disk has a new
 * device number.
 *
 * The file is replaced atomically: a temporary file is written, synced and renamed, and then the
 * directory is synced.
 *
 * Each node's directory has a copy named `replica.conf`, which is updated whenever the replica
 * is opened, whenever the settings change, and after each scrub. If store.conf is lost or damaged,
 * any one node therefore leads to the others and restores the settings (store_recovery.h). When
 * the store is opened, the settings with the highest revision apply, and store.conf wins a tie.
 *
 * Threading: the functions keep no state, and they block on file access. Errors: damage is
 * reported as G_KEY_FILE_ERROR with only the reason as its message, and other failures as
 * QFS_ENGINE_ERROR with a one-line message.
 */
#pragma once

#include "cluster/engine.h"

#define QFS_STORE_FORMAT 1

typedef struct {
  char uuid[37];
  guint nodes, replicas;
  guint places; /* Number of nodes that may hold data. Never less than `nodes`. */
  gboolean creating;
  gboolean noatime;
  /* Nodes whose eviction may have lost data, or 0 if there are none or the operator has
   * dismissed the warning. */
  QfsNodeSet evicted_nodes;
  gint64 evicted_ms; /* Wall-clock time of the first eviction that may have lost data. */
  char *node_dirs[QFS_NODES_MAX]; /* Absolute directory of each node, or NULL for the default. */
  QfsSettings settings;
  guint64 settings_revision; /* 0 if the settings were never changed. */
  /* Directory of the store at the time when store.conf was written, or NULL if an older quorumfs
   * did not record it. This field is filled in when the file is read and ignored when it is
   * written. */
  char *directory;
  /* TRUE if the store was moved, or may be a copy of the store in `directory`. This field is
   * computed when store.conf is read and ignored when it is written. */
  gboolean is_moved;
} QfsStoreConf;

/* Frees the strings in `conf`. */
void qfs_store_conf_clear(QfsStoreConf *conf);

/* Reads the store.conf in `dir` into *out, which the caller clears with qfs_store_conf_clear. If
 * the file does not exist, returns TRUE with *out_found set to FALSE and leaves *out unchanged. */
gboolean qfs_store_conf_read(const char *dir, QfsStoreConf *out, gboolean *out_found,
                             GError **error);
/* Writes the store.conf in `dir` and records `dir` as the store's location. The file is durable
 * when this returns TRUE. An unchanged file is not rewritten. If the file was damaged or belonged
 * to another store, that is logged. If the disk is full and only the store's location has changed,
 * the call succeeds without writing, because the store must still start after a reboot has changed
 * its device number. */
gboolean qfs_store_conf_write(const char *dir, const QfsStoreConf *conf, GError **error);
/* Does the same, but fails with the G_FILE_ERROR of the write, even if the file is up to date. */
gboolean qfs_store_conf_write_file(const char *dir, const QfsStoreConf *conf, GError **error);

/* Returns the node directories that a damaged store.conf in `dir` appears to name, as a newly
 * allocated array that ends with NULL. They are only places to look for an intact copy. */
char **qfs_store_conf_guess_node_dirs(const char *dir);

/* Returns the text of store.conf for the store in `dir`, without a checksum, newly allocated. */
char *qfs_store_conf_to_text(const char *dir, const QfsStoreConf *conf);
/* Parses `text` as the store.conf of the store in `dir`, against which relative node directories
 * are resolved. Returns FALSE and sets `error` if the text is damaged or has a newer format. */
gboolean qfs_store_conf_from_text(const char *dir, const char *text, QfsStoreConf *out,
                                  GError **error);

/* Reads the copy of store.conf in node_dir, for the store in `dir`. Returns FALSE if there is no
 * intact copy. */
gboolean qfs_store_conf_read_copy(const char *dir, const char *node_dir, QfsStoreConf *out);
/* Writes `text` as the copy of store.conf in node_dir, in the same way as qfs_store_conf_write. A
 * failure is reported as G_FILE_ERROR and leaves an older copy or none. */
gboolean qfs_store_conf_write_copy(const char *node_dir, const char *text, GError **error);
