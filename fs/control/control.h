/* control.h - the files below .quorumfs: what they say when read and do when written.
 *
 * Owns: the virtual tree (names, modes, contents, commands) and the request protocol of `rpc`,
 * which the command line's put and delete use. Leaves to others: inodes, handles and FUSE replies
 * (fs/ops/control.c), the command line's side (cli_*.c).
 *
 * Paths are relative to .quorumfs, without leading '/': "" is the directory itself, "status",
 * "nodes", "nodes/1", "nodes/1/state". The tree never depends on a node being up and touches no
 * replica, except below nodes/I/keys: that is the tree as node I alone holds it, read-only, and all
 * about it fails with EHOSTDOWN while node I is closed. Modes and names there are for others to ask
 * for (qfs_control_key_lookup).
 *
 * `rpc` is for quorumfs's own commands, and for all users: they may do by it what fs/inode/access.h says.
 * One open handle is one request. Its first line is
 *
 *     put TIMESTAMP|- UMASK KEY
 *     put-if STORED TIMESTAMP|- UMASK KEY   only if the stored timestamp is STORED; 0: absent
 *     delete TIMESTAMP|- KEY
 *     delete-if STORED TIMESTAMP|- KEY
 *
 * (`-`: the store's clock; UMASK is octal; KEY as g_uri_escape_bytes escapes it). All further bytes
 * written are the value, streamed into a staged object when it is large. The first read carries it
 * out and returns one line: "applied TIMESTAMP", "superseded TIMESTAMP", "conflict TIMESTAMP" (the
 * stored one, which is not STORED; 0: there is none) or "error ERRNO MESSAGE". A close without a
 * read drops everything.
 * A key that is created gets the owner, mode and access lists that open(2) would give it.
 *
 * `copy` is for `quorumfs copy`: copy.h.
 *
 * `events` tells acknowledged changes: events.h; to other users than the one who mounted the store,
 * and root, those that they may see: watchers.h. All other names are for these two: `log`,
 * `last-error`, the busiest keys and why a node failed. What is told has no control characters but
 * line ends and tabs (printable.h).
 *
 * Threading: any thread; a QfsControlFile is used by one request at a time only if its opener does
 * so, hence it has its own lock. `done` callbacks run once, by any thread, perhaps before the call
 * returns.
 */
#pragma once

#include "fs/inode/access.h"

#include "cluster/engine.h"
#include "fs/control/metrics/hot_keys.h"
#include "fs/control/metrics/latency.h"

#include <sys/types.h>

G_BEGIN_DECLS

typedef struct QfsControl QfsControl;
typedef struct QfsControlFile QfsControlFile;

/* A put or delete through rpc has changed `key`, or may have, by `request`. */
typedef void (*QfsControlChanged)(const char *key, const QfsRequest *request, gpointer user_data);
/* `mountpoint` stands in the commands that `status` recommends; copied. `changed` is called (any
 * thread, no locks) after the change was acknowledged and before its answer is given: the kernel's
 * caches must forget the key. */
QfsControl *qfs_control_new(QfsEngine *engine, const char *mountpoint, QfsControlChanged changed,
                            gpointer user_data);
/* After all files were closed. */
void qfs_control_free(QfsControl *control);
/* What becomes of the tokens of qfs_control_poll: see QfsEventsWake. Before the first poll. */
void qfs_control_on_wake(QfsControl *control,
                         void (*wake)(gpointer token, gboolean readable, gpointer user_data));

/* Who knows which names lead to a file with several names, by its own key: NULL-terminated, newly
 * allocated. Before the first change. */
void qfs_control_on_names(QfsControl *control,
                          char **(*names)(const char *key, guint max, gpointer user_data));
/* Who knows the path of a key, newly allocated, and directories by their numbers: their records,
 * referenced, or NULL. Before the first change. */
void qfs_control_on_paths(QfsControl *control, char *(*path)(const char *key, gpointer user_data),
                          QfsRecord *(*directory)(guint64 number, gpointer user_data));

/* Where the metrics are served, too: told by `status` and `status.json`. Copied; NULL: nowhere.
 * Before the first request. */
void qfs_control_set_metrics_url(QfsControl *control, const char *url);
/* How many queues of io_uring bring the kernel's requests. 0: /dev/fuse does, and *out_why may be a
 * constant phrase. */
typedef guint (*QfsControlTransport)(gpointer user_data, const char **out_why);
void qfs_control_on_transport(QfsControl *control, QfsControlTransport transport);
/* What `metrics` says, newly allocated. */
char *qfs_control_metrics(QfsControl *control);

/* The kernel sent a request of this sort (FUSE's opcode): `metrics` counts them. Any thread. */
void qfs_control_count_request(QfsControl *control, guint opcode);

/* What was answered, and for which keys: told by `status.json` and `metrics`, counted by who
 * answers. Any thread. */
QfsOperations *qfs_control_operations(QfsControl *control);
QfsBusiest *qfs_control_busiest(QfsControl *control);

/* What `error` (an errno) means for the value that was asked for, in a few words; NULL: it speaks
 * for itself. Static. */
const char *qfs_control_explain(int error);

/* Mode (with file type) of a path; 0: there is no such path. */
mode_t qfs_control_mode(QfsControl *control, const char *path);
/* Size of the file at `path`, as far as it is told before the file is read: 0 but for `events`. */
guint64 qfs_control_size(QfsControl *control, const char *path);
/* Is `path` nodes/I/keys or below it? *out_below: what follows, borrowed; "" is the root of node
 * I's tree. */
gboolean qfs_control_parse_key(QfsControl *control, const char *path, guint *out_node,
                               const char **out_below);
/* What node `node` alone has at the path `below`, and in the directory there after the name `after`
 * (replica_tree.h). Directories are shown that any node has. 0, or EHOSTDOWN: the node is closed;
 * ENOENT, ENAMETOOLONG, EIO, EOPNOTSUPP. They read the replica. */
int qfs_control_key_lookup(QfsControl *control, guint node, const char *below,
                           QfsRecord **out_record);
int qfs_control_key_list(QfsControl *control, guint node, const char *below, const char *after,
                         guint limit, GPtrArray **out_entries, gboolean *out_more);
/* Names in a control directory, newly allocated, NULL-terminated; NULL if it is none. */
char **qfs_control_list(QfsControl *control, const char *path);

/* Opens a control file; contents of plain ones are generated here, once per open, so that two reads
 * of one handle never tear. `flags` as open(2); `caller` is copied; its groups matter where
 * qfs_control_asks_groups. NULL: *out_errno. */
QfsControlFile *qfs_control_open(QfsControl *control, const char *path, int flags,
                                 const QfsCaller *caller, int *out_errno);
void qfs_control_close(QfsControlFile *file);
gboolean qfs_control_asks_groups(const char *path);
/* Does it only go on from where its reader is, as a pipe does? */
gboolean qfs_control_is_stream(const QfsControlFile *file);
/* `error` is 0 or an errno; `data` (may be NULL at end of file) is the callee's to unref. */
typedef void (*QfsControlReadDone)(int error, GBytes *data, gpointer user_data);
void qfs_control_read(QfsControlFile *file, off_t offset, gsize size, QfsControlReadDone done,
                      gpointer user_data);
/* The key that the next read of `rpc` is going to change, newly allocated; NULL: none. */
char *qfs_control_rpc_key(QfsControlFile *file, gboolean *out_deletes);
/* Would a read return something at once? Files other than `events`: always. Takes `token` over
 * (NULL: none) until it is given back by `wake`. */
gboolean qfs_control_poll(QfsControlFile *file, gpointer token);
typedef void (*QfsControlWriteDone)(int error, gsize written, gpointer user_data);
/* Takes `data` over. Commands below nodes/ end when they are carried out. */
void qfs_control_write(QfsControlFile *file, off_t offset, GBytes *data, QfsControlWriteDone done,
                       gpointer user_data);

/* Tells who reads `events` that this host has missed changes of a shared store. */
void qfs_control_events_missed(QfsControl *control);

G_END_DECLS
