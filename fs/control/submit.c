/* submit.c - submits the requests of control files for their callers, and remembers the paths of those
 * in progress. See control_private.h. */
#include "fs/control/control_private.h"
#include "fs/util/errno_map.h"

#include <string.h>
#include <unistd.h>

gboolean control_trusts(const QfsCaller *caller) {
  return caller->uid == 0 || caller->uid == geteuid();
}

static void view_closed(QfsRequest *request, gpointer unused) {
  qfs_request_free(request);
}

void control_close_view(QfsEngine *engine, guint64 view) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, NULL, view_closed, NULL);
  request->snapshots.action = QFS_SNAPSHOTS_CLOSE_VIEW;
  request->snapshots.id = view;
  qfs_engine_submit(engine, request);
}

void control_submit(QfsControl *control, QfsRequest *request, const gint *is_interrupted) {
  request->is_interrupted = is_interrupted;
  if (!qfs_request_is_interrupted(request)) {
    qfs_engine_submit(control->engine, request);
    return;
  }
  request->status = QFS_CANCELED;
  request->done(request, request->user_data);
}

void control_request_done(QfsRequest *request, gpointer data) {
  g_autofree ControlOrigin *origin = data;
  const int error = qfs_status_to_errno(request->status);
  g_autofree char *sentence =
      request->type == QFS_REQUEST_NODE ? g_steal_pointer(&request->node.sentence) : NULL;
  qfs_request_free(request);
  origin->answer(origin, error, sentence);
}

void control_change_node(const ControlOrigin *origin, QfsNodeRequest node, gboolean is_forced) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_NODE, NULL, control_request_done,
                                        g_memdup2(origin, sizeof *origin));
  request->node = node;
  request->flags.node = node.action == QFS_NODE_EVICT && !is_forced ? QFS_EVICT_ONLY_REDUNDANT : 0;
  control_submit(origin->control, request, origin->is_interrupted);
}

void control_sent_begin(QfsControl *control, ControlSent *sent, const char *key, const char *path) {
  *sent = (ControlSent){.link.data = sent, .key = key, .path = path};
  g_mutex_lock(&control->sent_lock);
  g_queue_push_tail_link(&control->sent, &sent->link);
  g_mutex_unlock(&control->sent_lock);
}

void control_sent_end(QfsControl *control, ControlSent *sent) {
  g_mutex_lock(&control->sent_lock);
  g_queue_unlink(&control->sent, &sent->link);
  g_mutex_unlock(&control->sent_lock);
}

char *control_rpc_path(QfsControl *control, const char *key) {
  char *path = NULL;
  g_mutex_lock(&control->sent_lock);
  for (const GList *link = control->sent.head; link != NULL && path == NULL; link = link->next)
    if (strcmp(((const ControlSent *)link->data)->key, key) == 0)
      path = g_strdup(((const ControlSent *)link->data)->path);
  g_mutex_unlock(&control->sent_lock);
  return path;
}
