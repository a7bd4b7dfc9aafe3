/* admin.c - the verbs NODES, NODE, CONFIGURE, JOB and REPLICAS, which share their code with files and attributes. */
#include "fs/control/control_private.h"
#include "fs/control/replica_rows.h"
#include "fs/control/status/setting_effects.h"

#include <errno.h>
#include <string.h>

static void answer(const ControlOrigin *origin, int error, const char *sentence) {
  control_call_reply(origin->user_data,
                     &(QfsRpcMessage){.error = (guint32)error, .sentence = (char *)sentence});
}

static ControlOrigin origin_of(ControlCall *call) {
  return (ControlOrigin){call->control, call->is_interrupted, answer, .user_data = call};
}

void control_nodes_run(ControlCall *call) {
  QfsEngineStatus *status = qfs_engine_status(call->control->engine);
  GString *table = g_string_new(NULL);
  if (!control_trusts(&call->caller))
    control_hide_names(status);
  if (call->request->nodes.is_json) {
    g_autoptr(json_t) nodes = control_nodes_json(status);
    g_autofree char *json = qfs_json_text(nodes, FALSE);
    g_string_append(table, json);
  } else {
    control_append_nodes(table, status, call->control->engine->config.store);
  }
  qfs_engine_status_free(status);
  g_autoptr(GBytes) data = g_string_free_to_bytes(table);
  control_call_reply(call, &(QfsRpcMessage){.data = data});
}

void control_node_run(ControlCall *call) {
  const ControlOrigin origin = origin_of(call);
  const QfsRpcMessage *asked = call->request;
  const QfsNodeRequest node = {.index = asked->node.number,
                               .action = asked->node.action,
                               .is_dry_run = asked->node.is_dry_run,
                               .stopped = asked->node.stopped};
  if (asked->node.action > QFS_NODE_EVICT)
    control_call_end(call, EINVAL);
  else
    control_change_node(&origin, node, asked->node.is_forced);
}

static void preview(ControlCall *call, const QfsSettings *changes) {
  QfsEngineStatus *status = qfs_engine_status(call->control->engine);
  g_autofree char *problem = qfs_setting_effects_writes(status, changes),
                  *loss = qfs_setting_effects_history(status, changes);
  qfs_engine_status_free(status);
  g_autoptr(GBytes) data = g_bytes_new(loss, loss != NULL ? strlen(loss) : 0);
  control_call_reply(call, &(QfsRpcMessage){.sentence = problem, .data = data});
}

void control_config_run(ControlCall *call) {
  const ControlOrigin origin = origin_of(call);
  QfsSettings changes = {0};
  if (!control_config_parse(&origin, call->request->data, &changes))
    return;
  if (call->request->configure.is_dry_run)
    preview(call, &changes);
  else
    control_config_save(&origin, &changes);
}

void control_job_run(ControlCall *call) {
  const ControlOrigin origin = origin_of(call);
  const QfsRpcMessage *asked = call->request;
  if (asked->job.kind > QFS_JOB_QUICK_SCRUB)
    control_call_end(call, EINVAL);
  else if (asked->job.is_dry_run)
    control_call_end(call, 0);
  else
    control_start_job(&origin, asked->job.kind, asked->job.age_ms);
}

void control_replicas_run(ControlCall *call) {
  g_autoptr(GArray) rows = NULL;
  g_autofree char *sentence = NULL;
  const int error =
      qfs_replica_rows_of_path(call->control->engine, call->request->path, &rows, &sentence);
  g_autoptr(GBytes) data =
      error == 0 ? g_bytes_new(rows->data, rows->len * sizeof(QfsReplicaRow)) : NULL;
  control_call_reply(call,
                     &(QfsRpcMessage){.error = (guint32)error, .sentence = sentence, .data = data});
}
