/* version_author.c - looks a path up through .quorumfs/rpc. See version_author.h. */
#include "fs/cli/history/version_author.h"
#include "cluster/request.h"
#include "fs/cli/copy/channel.h"
#include "fs/cli/history/revision.h"
#include "storage/record/author.h"

static QfsRecord *fetch_record(CopyChannel *channel, guint64 snapshot, char *key) {
  const QfsRpcMessage request = {.verb = QFS_VERB_LOOK, .key = key, .find.snapshot = snapshot};
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsRpcMessage) answer = copy_channel_call(channel, request, &error);
  g_free(key);
  return answer != NULL ? qfs_record_ref(answer->records->pdata[0]) : NULL;
}

static QfsRecord *look_up_path(CopyChannel *channel, guint64 snapshot, const char *path) {
  g_auto(GStrv) names = g_strsplit(path, "/", -1);
  guint64 dir = QFS_ROOT_NUMBER;
  guint i = 0;
  for (; names[i] != NULL && names[i + 1] != NULL; i++) {
    g_autoptr(QfsRecord) above = fetch_record(channel, snapshot, qfs_key_in(dir, names[i]));
    if (above == NULL || above->kind != QFS_KIND_DIRECTORY)
      return NULL;
    dir = above->number;
  }
  return fetch_record(channel, snapshot, qfs_key_in(dir, names[i] != NULL ? names[i] : ""));
}

/* Returns the ID of the snapshot or the etcd revision `when`, or 0. */
static guint64 snapshot_of(const CliHistory *history, json_t *status, const char *when) {
  if (history->is_multihost)
    return qfs_revision_number(when);
  json_t *snapshot = cli_history_snapshot(status, when);
  return snapshot != NULL ? (guint64)cli_number(snapshot, "id") : 0;
}

static QfsRecord *record_of(const CliHistory *history, json_t *status, QfsWhere where,
                            const char *when) {
  g_autoptr(GError) error = NULL;
  g_autoptr(CopyChannel) channel = copy_channel_open(history->store, FALSE, &error);
  guint64 dir, until;
  if (channel == NULL)
    return NULL;
  if (where == QFS_IN_LIVE_TREE)
    return look_up_path(channel, 0, history->key);
  if (where == QFS_IN_TRASH)
    return qfs_trash_name_parse(when, &dir, &until) && dir != 0
               ? fetch_record(channel, QFS_SNAPSHOT_TRASH | until,
                              qfs_key_in(dir, cli_name_of(history->key)))
               : NULL;
  const guint64 snapshot = snapshot_of(history, status, when);
  return snapshot != 0 ? look_up_path(channel, snapshot, history->key) : NULL;
}

QfsRecord *qfs_version_record(const CliHistory *history, json_t *status, QfsWhere where,
                              const char *when, const QfsVersion *version) {
  g_autoptr(QfsRecord) record = record_of(history, status, where, when);
  const struct timespec ctime = version->st.st_ctim;
  /* A current file may have changed since it was found. A directory's times are stored late. */
  const gboolean has_changed =
      record != NULL && where == QFS_IN_LIVE_TREE && !S_ISDIR(version->st.st_mode) &&
      record->attr.ctime_ns != ctime.tv_sec * G_GINT64_CONSTANT(1000000000) + ctime.tv_nsec;
  return has_changed ? NULL : g_steal_pointer(&record);
}

QfsAuthor qfs_version_author(const CliHistory *history, json_t *status, QfsWhere where,
                             const char *when, const QfsVersion *version) {
  g_autoptr(QfsRecord) record = qfs_version_record(history, status, where, when, version);
  return qfs_author_of(record);
}
