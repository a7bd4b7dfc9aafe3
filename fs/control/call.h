/* call.h - the daemon's side of one open handle of .quorumfs/rpc, whose protocol is defined in
 * fs/protocol/rpc_message.h. call.c moves the bytes, and the verbs in the table of verbs.c do the work.
 *
 * Errors: failures are reported as errno values.
 *
 * Threading: any thread may call these functions. A read or write has the handle to itself until its
 * callback runs, and an overlapping one fails with EBUSY. A verb continues on the threads that complete its
 * requests, and must not touch the handle after control_call_reply or control_call_ready.
 */
#pragma once

#include "fs/control/control.h"
#include "fs/protocol/rpc_message.h"

/* What the mount must do before a request is executed (fs/ops/rpc.c). */
typedef enum {
  CONTROL_FIRST_NOTHING,
  CONTROL_FIRST_CLOSED_FILES, /* Store the truncations of files that were closed earlier. */
  CONTROL_FIRST_DIR_TIMES,    /* Store the directory times that exist only in memory. */
  CONTROL_FIRST_CHANGES,      /* Store all that a comparison with the present must see. */
  CONTROL_FIRST_KEYS,         /* Take exclusive use of the files that change. */
} ControlPreparation;

typedef struct {
  ControlPreparation first;
  char **keys; /* For CONTROL_FIRST_KEYS, in ascending order. */
  gboolean is_transaction, deletes;
} ControlPlan;

/* A large value whose chunks no record refers to yet. They are discarded when the handle is closed. */
typedef struct {
  char *key; /* NULL if there is no such value. */
  QfsObjectId object;
  guint64 size, holes, digest;
} ControlStaged;

/* Associates a key with its user-visible path while a request on that key is in progress. Both
 * strings are borrowed, and `path` may be NULL. */
typedef struct {
  GList link; /* Link in the queue control->sent. */
  const char *key, *path;
} ControlSent;

typedef struct ControlChange ControlChange;
typedef struct ControlScan ControlScan;

/* The part of a handle that the verbs use. */
typedef struct {
  QfsControl *control;
  QfsCaller caller;
  gint truncations; /* Atomic. The number of deferred truncations, for QFS_VERB_CHANGES. */

  /* These last until the reply. */
  QfsRpcMessage *request;
  ControlPlan plan;
  ControlChange *change;
  ControlSent sent;
  const gint *is_interrupted; /* As in QfsRequest, while the request is executed. */

  /* These last longer. */
  gint64
      deadline_ms; /* The earliest end of a time to live that the last request has stored, or 0. */
  ControlStaged staged;
  ControlScan *scan;
  QfsRecord *pinned; /* The version that GET has selected. Its chunks are not collected. */
  guint64 pinned_in; /* The read view that it comes from, or 0. */
  guint64 view;      /* The read view that this handle has opened, or 0. */
} ControlCall;

typedef struct {
  gboolean is_public; /* Allowed through public-rpc. Such a verb checks the caller's permissions. */
  gboolean changes;   /* Needs a writable handle, so that the kernel enforces `ro`. */
  gsize bytes_max;
  ControlPreparation first;
  /* Executes the request at the first read, and ends with control_call_reply. */
  void (*run)(ControlCall *call);
  /* If not NULL, runs as soon as the request has arrived, and fills in the keys of the plan. It ends with
   * control_call_ready, or with control_call_reply, after which `run` is not called. */
  void (*start)(ControlCall *call);
} ControlVerb;

extern const ControlVerb control_verbs[QFS_VERBS];

/* ---- For the verbs ---- */

void control_call_ready(ControlCall *call);
/* Ends the request. `reply` is borrowed. */
void control_call_reply(ControlCall *call, const QfsRpcMessage *reply);
/* Ends the request with `error` alone, which may be 0. */
void control_call_end(ControlCall *call, int error);

/* change.c */
void control_change_start(ControlCall *call);
void control_change_run(ControlCall *call);
void control_upload_start(ControlCall *call);
gsize control_change_bytes(
    const ControlChange *change); /* Returns about how much memory it keeps. */
void control_change_free(ControlChange *change);

/* scan.c */
void control_scan_run(ControlCall *call);
void control_scan_free(ControlScan *scan);

/* admin.c */
void control_nodes_run(ControlCall *call);
void control_node_run(ControlCall *call);
void control_config_run(ControlCall *call);
void control_job_run(ControlCall *call);
void control_replicas_run(ControlCall *call);

/* info.c */
void control_info_run(ControlCall *call);

/* records.c */
void control_records_find(ControlCall *call);
void control_records_list(ControlCall *call);
void control_records_view(ControlCall *call);
void control_records_read(ControlCall *call);
void control_records_stage(ControlCall *call);
void control_records_check_import(ControlCall *call);
void control_records_import(ControlCall *call);
void control_records_link(ControlCall *call);
void control_records_sync(ControlCall *call);
void control_records_changes(ControlCall *call);
void control_records_set_undo(ControlCall *call);
/* Releases the selected version, the read view and the staged value. */
void control_records_release(ControlCall *call);
/* Discards the staged value, and begins another for `key` unless that is NULL. */
void control_staged_begin(ControlCall *call, const char *key);
/* Adds `data` to the staged value at `offset`, and replies. */
void control_staged_add(ControlCall *call, guint64 offset, GBytes *data);
/* Makes the WRITE `request` use the staged value. */
void control_staged_use(const ControlCall *call, QfsRequest *request);
/* Returns TRUE if the completed `request` may have changed its key. The engine is then responsible for
 * the staged value that the request has used. */
gboolean control_staged_settle(ControlCall *call, const QfsRequest *request);

/* ---- For the control file ---- */

/* Copies `caller`. Returns NULL if the caller is unprivileged and too many such handles are open. */
ControlCall *control_call_new(QfsControl *control, const QfsCaller *caller);
void control_call_free(ControlCall *call);
/* Returns the handle that `file` owns if it is `rpc` or its public counterpart, or else NULL. */
ControlCall *qfs_control_call_of(QfsControlFile *file);
/* Accepts the next piece of a request, which replaces any that was not executed. `data` is borrowed.
 * Without `may_change`, `done` is called before this function returns. */
void control_call_write(ControlCall *call, GBytes *data, gboolean may_change,
                        QfsControlWriteDone done, gpointer user_data);
/* Returns what must precede the next read. The caller frees the keys. */
ControlPlan control_call_plan(ControlCall *call);
/* Implements qfs_control_read. */
void control_call_read(ControlCall *call, off_t offset, gsize size, const gint *is_interrupted,
                       QfsControlReadDone done, gpointer user_data);
/* Call this just before replying to the read that has executed a change. If a time to live that it has
 * stored is over, the reply becomes ETIMEDOUT, and this function returns the data that the read must
 * return instead. Otherwise it returns NULL. */
GBytes *control_call_late_reply(ControlCall *call);
