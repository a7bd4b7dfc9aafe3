/* control_private.h - shared by control.c and control_*.c only. */
#pragma once

#include "fs/control/control.h"
#include "fs/control/events.h"
#include "fs/control/status/format.h"
#include "fs/control/watchers.h"

G_BEGIN_DECLS

#define CONTROL_OPCODES 64 /* of requests; 0: others */

struct QfsControl {
  gint requests[CONTROL_OPCODES]; /* atomic */
  GMutex rpc_lock;
  /* rpc_lock: the uid_t of each request of a user who neither mounted the store nor is root */
  GArray *rpc_others;
  QfsOperations operations;
  QfsBusiest *busiest;
  QfsEngine *engine;
  char *mountpoint;
  QfsControlTransport transport; /* NULL: nobody tells */
  char *metrics_url;             /* NULL: nowhere */
  QfsControlChanged changed;
  gpointer user_data;
  QfsEvents *events;
  QfsWatchers *watchers;
  void (*wake)(gpointer token, gboolean readable, gpointer user_data);
  char **(*names)(const char *key, guint max, gpointer user_data);
  char *(*path)(const char *key, gpointer user_data);
  QfsWatchersFind directory;
  GMutex sent_lock;
  /* sent_lock: requests of the command line that the engine has, whose directories the kernel may
   * not know */
  GQueue sent;
};

/* Is it root, or the user who mounted the store? */
gboolean control_trusts(const QfsCaller *caller);

/* What people call the key, newly allocated; NULL for NULL. */
char *control_path_of(QfsControl *control, const char *key);

/* fs/control/status/status.c, fs/control/metrics/prometheus.c: the texts. `status` is borrowed. */
char *control_metrics_text(QfsControl *control, const QfsEngineStatus *status);
/* with_log: it ends with the command that shows the log, for who may read that. */
char *control_status_text(const QfsControl *control, const QfsEngineStatus *status,
                          gboolean with_log);
/* fs/control/status/history.c. Snapshots and moments are told one by one only `with_names`. */
void control_append_past(GString *out, const QfsEngineStatus *status, gboolean with_names);
void control_add_past(JsonBuilder *json, const QfsEngineStatus *status, gboolean with_names);
char *control_gc_text(const QfsEngineStatus *status);
char *control_scrub_text(const QfsEngineStatus *status, gboolean verify);
/* with_keys: the busiest keys, for who may know names. */
char *control_status_json(QfsControl *control, const QfsEngineStatus *status, gboolean with_keys);
const char *control_state_name(QfsNodeState state);
/* Does the node answer? What a closed or failed one reported last, as the space on its disk, may be
 * true no more. */
gboolean control_node_reports(const QfsNodeStatus *node);
char *control_node_state_text(const QfsNodeStatus *node); /* "catching-up 41%", no line end */

/* replica_keys.c: bytes of the value `record` as node `node` has them; 0, or as for the lookup, or
 * ENODATA (they are at other nodes), ESTALE (replaced meanwhile). */
int control_key_read(QfsControl *control, guint node, const QfsRecord *record, guint64 offset,
                     gsize size, GBytes **out_data);

/* faults.c */
typedef enum { CONTROL_DELAY, CONTROL_DROP, CONTROL_PARTITION } ControlFault;
char *control_fault_text(QfsControl *control, ControlFault fault,
                         guint node); /* node: not for PARTITION */
/* FALSE: a line was logged that tells what is missing. */
gboolean control_faults_allowed(QfsControl *control, const char *path);
/* Only where allowed. 0, or EINVAL after a line was logged: then nothing changed. `data` is
 * borrowed. */
int control_fault_write(QfsControl *control, ControlFault fault, guint node, GBytes *data);

/* rpc.c: from begin to end `key` is called `path` (may be NULL); both are borrowed. */
typedef struct {
  GList link; /* in control->sent */
  const char *key, *path;
} ControlSent;
void control_sent_begin(QfsControl *control, ControlSent *sent, const char *key, const char *path);
void control_sent_end(QfsControl *control, ControlSent *sent);

/* rpc.c: one request of the command line. Calls on one object never overlap. */
typedef struct ControlRpc ControlRpc;
/* Requests take memory. So many may be open of another user, and of all other users. */
#define CONTROL_RPC_USER_MAX 256
#define CONTROL_RPC_OTHERS_MAX 1024
/* Nor do they give timestamps above this: where nothing is above, a file can't be written, and its
 * directory not renamed. */
#define CONTROL_TIMESTAMP_OTHERS_MAX (G_MAXUINT64 - ((guint64)1 << 32))
ControlRpc *control_rpc_new(QfsControl *control, const QfsCaller *caller);
/* Drops what was staged and not published. */
void control_rpc_free(ControlRpc *rpc);
/* Takes the next bytes of the request (`data` is borrowed); `done` once, by any thread, perhaps
 * before return. */
void control_rpc_write(ControlRpc *rpc, GBytes *data, QfsControlWriteDone done, gpointer user_data);
/* The path by which a request that the engine has now calls this key, newly allocated; NULL: there
 * is none. */
char *control_rpc_path(QfsControl *control, const char *key);
/* What the first read is going to change, newly allocated; NULL: it was read, or will fail. */
char *control_rpc_key(ControlRpc *rpc, gboolean *out_deletes);
/* The first one carries the request out; later ones return the same answer. */
void control_rpc_read(ControlRpc *rpc, off_t offset, gsize size, QfsControlReadDone done,
                      gpointer user_data);

/* The part of `text` that a read of `size` bytes at `offset` returns; never NULL. */
GBytes *control_slice(GBytes *text, off_t offset, gsize size);

G_END_DECLS
