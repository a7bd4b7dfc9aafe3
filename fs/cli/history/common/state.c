/* state.c - names, opens and reads the states of a store. See state.h. */
#include "fs/cli/history/common/state.h"
#include "cluster/request.h"
#include "fs/cli/client/rpc.h"
#include "fs/cli/common/output.h"
#include "fs/util/shell.h"

CliState cli_state_of_snapshot(const QfsSnapshotInfo *snapshot) {
  CliState state = {.kind = CLI_STATE_SNAPSHOT,
                    .id = snapshot->id,
                    .time_s = snapshot->time_s,
                    .is_automatic = snapshot->is_automatic};
  G_STATIC_ASSERT(sizeof state.name == sizeof snapshot->name);
  g_strlcpy(state.name, snapshot->name, sizeof state.name);
  return state;
}

CliState cli_state_named(const CliHistory *history, const char *name) {
  const QfsSnapshotInfo *snapshot = cli_info_find_snapshot(history->info, name);
  if (snapshot != NULL)
    return cli_state_of_snapshot(snapshot);
  CliState state = {.kind = g_str_equal(name, QFS_WHEN_NOW) ? CLI_STATE_NOW : CLI_STATE_NONE};
  guint64 dir, number;
  if (qfs_trash_name_parse(name, &dir, &number))
    state = (CliState){.kind = CLI_STATE_TRASH, .id = QFS_SNAPSHOT_TRASH | number, .dir = dir};
  else if (history->is_multihost && name[0] == 'r' &&
           g_ascii_string_to_unsigned(name + 1, 10, 1, G_MAXINT64, &number, NULL))
    state = (CliState){.kind = CLI_STATE_REVISION, .id = number};
  g_strlcpy(state.name, name, sizeof state.name);
  return state;
}

CliWhen cli_when_parse(const CliHistory *history, const char *text) {
  const CliState state = cli_state_named(history, text);
  g_autofree char *age = g_strconcat(*text == '-' ? "" : "-", text, NULL);
  gint64 time_s;
  if (state.kind != CLI_STATE_NONE && !state.is_automatic)
    return (CliWhen){text, CLI_WHEN_NAME, G_MAXINT64};
  if (qfs_snapshot_time_parse(age, history->now_s, &time_s))
    return (CliWhen){text, CLI_WHEN_AGE, time_s};
  if (qfs_snapshot_time_parse(text, history->now_s, &time_s))
    return (CliWhen){text, CLI_WHEN_TIME, time_s};
  return (CliWhen){text,
                   g_str_equal(text, QFS_WHEN_PREVIOUS) ? CLI_WHEN_PREVIOUS : CLI_WHEN_INVALID,
                   G_MAXINT64};
}

char *cli_state_word(const CliState *state) {
  g_autofree char *local = state->is_automatic ? cli_local_time(state->name) : NULL;
  return qfs_shell_word(local != NULL ? local : state->name);
}

int cli_state_open(const CliHistory *history, const CliState *state) {
  return cli_history_open(history, state->kind != CLI_STATE_NOW ? state->name : NULL);
}

int cli_state_check(const CliHistory *history, const CliState *state, int top) {
  if (state->kind != CLI_STATE_REVISION)
    return cli_history_check(top);
  g_auto(CliFd) again = cli_state_open(history, state);
  return again >= 0 ? 0 : errno;
}

CliFile cli_state_find(const CliHistory *history, const CliState *state) {
  g_auto(CliFd) top = cli_state_open(history, state);
  if (top < 0 && errno == ENOENT)
    errno = ESTALE;
  return cli_file_find(top,
                       state->kind == CLI_STATE_TRASH ? cli_name_of(history->key) : history->key);
}

static QfsRecord *fetch_record(CliRpc *rpc, guint64 snapshot, char *key) {
  const QfsRpcMessage request = {.verb = QFS_VERB_LOOK, .key = key, .find.snapshot = snapshot};
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsRpcMessage) answer = cli_rpc_call(rpc, &request, &error);
  g_free(key);
  return answer != NULL ? qfs_record_ref(answer->records->pdata[0]) : NULL;
}

static QfsRecord *look_up_path(CliRpc *rpc, guint64 snapshot, const char *path) {
  g_auto(GStrv) names = g_strsplit(path, "/", -1);
  guint64 dir = QFS_ROOT_NUMBER;
  guint i = 0;
  for (; names[i] != NULL && names[i + 1] != NULL; i++) {
    g_autoptr(QfsRecord) above = fetch_record(rpc, snapshot, qfs_key_in(dir, names[i]));
    if (above == NULL || above->kind != QFS_KIND_DIRECTORY)
      return NULL;
    dir = above->number;
  }
  return fetch_record(rpc, snapshot, qfs_key_in(dir, names[i] != NULL ? names[i] : ""));
}

QfsRecord *cli_state_record(const CliHistory *history, const CliState *state,
                            const CliFile *version) {
  g_autoptr(GError) error = NULL;
  g_autoptr(CliRpc) rpc = cli_rpc_open(history->store, CLI_RPC_RECORDS, &error);
  if (rpc == NULL || (state->kind == CLI_STATE_TRASH && state->dir == 0))
    return NULL;
  g_autoptr(QfsRecord) record =
      state->kind == CLI_STATE_TRASH
          ? fetch_record(rpc, state->id, qfs_key_in(state->dir, cli_name_of(history->key)))
          : look_up_path(rpc, state->id, history->key);
  const struct timespec ctime = version->st.st_ctim;
  /* A current file may have changed since it was found. A directory's times are stored late. */
  const gboolean has_changed =
      record != NULL && state->kind == CLI_STATE_NOW && !S_ISDIR(version->st.st_mode) &&
      record->attr.ctime_ns != ctime.tv_sec * G_GINT64_CONSTANT(1000000000) + ctime.tv_nsec;
  return has_changed ? NULL : g_steal_pointer(&record);
}
