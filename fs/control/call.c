/* call.c - receives the requests of one handle of .quorumfs/rpc, and hands out the replies. See call.h. */
#include "fs/control/call.h"

#include "fs/control/control_private.h"
#include "storage/record/expiry.h"

#include <errno.h>
#include <string.h>

/* Limits on the open handles of users other than root and the mounting user: for each such user, and for
 * all of them together. */
#define USER_HANDLES_MAX 256
#define OTHERS_HANDLES_MAX 1024

typedef struct {
  ControlCall call;
  gint busy;           /* Atomic. The thread that sets it has exclusive access to the handle. */
  GByteArray *written; /* The beginning of the next request, or NULL. */
  gboolean may_change; /* All its pieces came by write(2). */
  GBytes *reply;       /* NULL until the request has ended. */
  QfsCharge charge;    /* For the memory that the handle keeps between system calls. */

  /* The system call in progress, which has one of the two callbacks. */
  QfsControlWriteDone write_done;
  QfsControlReadDone read_done;
  gpointer user_data;
  off_t offset;
  gsize size;
} Handle;

/* Counts a new handle of the unprivileged user `uid`. Returns FALSE if there are too many. */
static gboolean count_handle(QfsControl *control, uid_t uid) {
  GArray *others = control->rpc_others;
  guint own = 0;
  g_mutex_lock(&control->rpc_lock);
  for (guint i = 0; i < others->len; i++)
    own += g_array_index(others, uid_t, i) == uid;
  const gboolean may = own < USER_HANDLES_MAX && others->len < OTHERS_HANDLES_MAX;
  if (may)
    g_array_append_val(others, uid);
  g_mutex_unlock(&control->rpc_lock);
  return may;
}

static void uncount_handle(QfsControl *control, uid_t uid) {
  guint i = 0;
  g_mutex_lock(&control->rpc_lock);
  while (g_array_index(control->rpc_others, uid_t, i) != uid)
    i++;
  g_array_remove_index_fast(control->rpc_others, i);
  g_mutex_unlock(&control->rpc_lock);
}

ControlCall *control_call_new(QfsControl *control, const QfsCaller *caller) {
  if (!control_trusts(caller) && !count_handle(control, caller->uid))
    return NULL;
  Handle *handle = g_new(Handle, 1);
  *handle = (Handle){.call = {.control = control, .caller = *caller}};
  handle->call.caller.groups = g_memdup2(caller->groups, caller->n_groups * sizeof *caller->groups);
  return &handle->call;
}

static void drop_request(ControlCall *call) {
  g_clear_pointer(&call->request, qfs_rpc_message_free);
  g_clear_pointer(&call->change, control_change_free);
  g_strfreev(call->plan.keys);
  call->plan = (ControlPlan){0};
}

void control_call_free(ControlCall *call) {
  Handle *handle = (Handle *)call;
  drop_request(call);
  control_records_release(call);
  g_clear_pointer(&call->scan, control_scan_free);
  g_clear_pointer(&handle->written, g_byte_array_unref);
  g_bytes_unref(handle->reply);
  qfs_charge_clear(&handle->charge);
  if (!control_trusts(&call->caller))
    uncount_handle(call->control, call->caller.uid);
  g_free(call->caller.groups);
  g_free(handle);
}

static gboolean enter(Handle *handle) {
  return g_atomic_int_compare_and_exchange(&handle->busy, FALSE, TRUE);
}

/* Charges the caller for `bytes` in place of the last charge. Returns FALSE if that is too much. */
static gboolean charge(Handle *handle, gsize bytes) {
  const QfsCaller *caller = &handle->call.caller;
  return control_trusts(caller) ||
         qfs_charge_set(&handle->charge, caller->uid, bytes, QFS_USER_BYTES_MAX);
}

GBytes *control_slice(GBytes *text, off_t offset, gsize size) {
  gsize len = g_bytes_get_size(text);
  gsize from = offset < 0 ? 0 : MIN((guint64)offset, len);
  return g_bytes_new_from_bytes(text, from, MIN(size, len - from));
}

/* Completes the system call. Its callback comes last, because it can immediately trigger the next one
 * or the close. */
static void leave(Handle *handle, int error) {
  const QfsControlWriteDone write_done = g_steal_pointer(&handle->write_done);
  const QfsControlReadDone read_done = g_steal_pointer(&handle->read_done);
  gpointer user_data = handle->user_data;
  const gsize size = handle->size;
  GBytes *data =
      read_done != NULL && error == 0 ? control_slice(handle->reply, handle->offset, size) : NULL;
  if (write_done != NULL && error != 0) {
    g_clear_pointer(&handle->written, g_byte_array_unref);
    drop_request(&handle->call);
    charge(handle, 0);
  }
  g_atomic_int_set(&handle->busy, FALSE);
  if (read_done != NULL)
    read_done(error, data, user_data);
  else if (write_done != NULL)
    write_done(error, error == 0 ? size : 0, user_data);
}

/* ---- Replies ---- */

void control_call_reply(ControlCall *call, const QfsRpcMessage *reply) {
  Handle *handle = (Handle *)call;
  handle->reply = qfs_rpc_message_encode(reply);
  /* The reply to a change is small, and must not be lost. */
  if (!charge(handle,
              control_verbs[call->request->verb].changes ? 0 : g_bytes_get_size(handle->reply)))
    qfs_set_bytes(&handle->reply, qfs_rpc_message_encode(&(QfsRpcMessage){.error = ENOMEM}));
  drop_request(call);
  leave(handle, 0);
}

void control_call_end(ControlCall *call, int error) {
  control_call_reply(call, &(QfsRpcMessage){.error = (guint32)error});
}

GBytes *control_call_late_reply(ControlCall *call) {
  static const QfsRpcMessage late = {
      .error = ETIMEDOUT,
      .sentence = (char *)"the key was stored, but its time to live ended before the answer"};
  Handle *handle = (Handle *)call;
  if (!enter(handle))
    return NULL;
  GBytes *data = NULL;
  if (qfs_expiry_is_due(call->deadline_ms, qfs_engine_now_us(call->control->engine) / 1000)) {
    qfs_set_bytes(&handle->reply, qfs_rpc_message_encode(&late));
    data = control_slice(handle->reply, handle->offset, handle->size);
  }
  leave(handle, 0);
  return data;
}

/* ---- Requests ---- */

void control_call_ready(ControlCall *call) {
  const gsize bytes = g_bytes_get_size(call->request->data) +
                      (call->change != NULL ? control_change_bytes(call->change) : 0);
  leave((Handle *)call, charge((Handle *)call, bytes) ? 0 : ENOMEM);
}

/* Judges the bytes written so far. Returns 0 for a whole request, EAGAIN for a part, or a refusal. */
static int check_head(const Handle *handle) {
  const GByteArray *written = handle->written;
  QfsRpcMessageHead head = {.protocol = QFS_RPC_PROTOCOL};
  if (written->len > 0)
    memcpy(&head, written->data, MIN(written->len, sizeof head));
  if (head.protocol != QFS_RPC_PROTOCOL || head.verb >= QFS_VERBS)
    return EPROTO;
  if (written->len < sizeof head)
    return EAGAIN;
  const ControlVerb *verb = &control_verbs[head.verb];
  if (!verb->is_public && !control_trusts(&handle->call.caller))
    return EACCES;
  if (verb->changes && !handle->may_change)
    return EROFS;
  /* Such a verb checks the caller's permissions, which depend on her groups. */
  if (verb->is_public && verb->changes && handle->call.caller.hides_groups)
    return EACCES;
  if (head.length > verb->bytes_max)
    return E2BIG;
  /* The charge for a waiting request counts only its data. */
  if (verb->is_public &&
      (head.sentence_len | head.key_len | head.key2_len | head.path_len | head.records_len) != 0)
    return EPROTO;
  return written->len < head.length ? EAGAIN : 0;
}

void control_call_write(ControlCall *call, GBytes *data, gboolean may_change,
                        QfsControlWriteDone done, gpointer user_data) {
  Handle *handle = (Handle *)call;
  if (!enter(handle)) {
    done(EBUSY, 0, user_data);
    return;
  }
  handle->write_done = done;
  handle->user_data = user_data;
  handle->size = g_bytes_get_size(data);
  if (handle->written == NULL) {
    drop_request(call);
    g_clear_pointer(&handle->reply, g_bytes_unref);
    call->deadline_ms = 0;
    handle->written = g_byte_array_new();
    handle->may_change = TRUE;
  }
  handle->may_change &= may_change;
  g_byte_array_append(handle->written, g_bytes_get_data(data, NULL), (guint)handle->size);
  const int error = check_head(handle);
  if (error == EAGAIN) {
    leave(handle, charge(handle, handle->written->len) ? 0 : ENOMEM);
    return;
  }
  if (error != 0) {
    leave(handle, error);
    return;
  }
  g_autoptr(GBytes) whole = g_byte_array_free_to_bytes(g_steal_pointer(&handle->written));
  call->request = qfs_rpc_message_decode(whole);
  if (call->request == NULL) {
    leave(handle, EPROTO);
    return;
  }
  const ControlVerb *verb = &control_verbs[call->request->verb];
  call->plan.first = verb->first;
  (verb->start != NULL ? verb->start : control_call_ready)(call);
}

ControlPlan control_call_plan(ControlCall *call) {
  if (!enter((Handle *)call))
    return (ControlPlan){0};
  ControlPlan plan = call->plan;
  plan.keys = g_strdupv(plan.keys);
  leave((Handle *)call, 0);
  return plan;
}

void control_call_read(ControlCall *call, off_t offset, gsize size, const gint *is_interrupted,
                       QfsControlReadDone done, gpointer user_data) {
  Handle *handle = (Handle *)call;
  if (!enter(handle)) {
    done(EBUSY, NULL, user_data);
    return;
  }
  handle->read_done = done;
  handle->user_data = user_data;
  handle->offset = offset;
  handle->size = size;
  call->is_interrupted = is_interrupted;
  if (call->request != NULL)
    control_verbs[call->request->verb].run(call);
  else
    leave(handle, handle->reply != NULL ? 0 : EPROTO);
}
