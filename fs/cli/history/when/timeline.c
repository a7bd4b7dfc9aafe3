/* timeline.c - merges the snapshots and the trash entries of a path by their sequence numbers. See
 * timeline.h. */
#include "fs/cli/history/when/timeline.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/author.h"

#include <string.h>

#define NS_PER_S G_GINT64_CONSTANT(1000000000)

/* A point at which the path can be looked up. */
typedef struct {
  CliState at;              /* Its kind is CLI_STATE_NONE for a loss. */
  guint64 seq;              /* A snapshot's position, or the UNTIL of an entry. */
  const QfsTrashRow *entry; /* Its entry or loss in the trash, or NULL. */
} State;

static gint by_seq(gconstpointer a, gconstpointer b) {
  const State *x = a, *y = b;
  return x->seq != y->seq ? (x->seq > y->seq) - (x->seq < y->seq)
                          : (x->entry != NULL) - (y->entry != NULL);
}

static void add_entry(GArray *states, CliState at, const QfsTrashRow *entry) {
  at.time_s = qfs_trash_row_time_s(entry);
  g_array_append_vals(states, &(State){at, entry->until, entry}, 1);
}

/* Returns a new array of the States, oldest first. */
static GArray *list_states(const CliHistory *history, const QfsDeleted *node) {
  GArray *states = g_array_new(FALSE, FALSE, sizeof(State));
  for (guint i = 0; i < history->info->snapshots->len; i++) {
    const CliState at = cli_state_of_snapshot(cli_info_snapshot(history->info, i));
    g_array_append_vals(states, &(State){at, at.id, NULL}, 1);
  }
  const QfsTrashRow *entry;
  for (guint n = 1; (entry = qfs_deleted_version(node, n)) != NULL; n++) {
    g_autofree char *name = qfs_trash_row_name(entry);
    add_entry(states, cli_state_named(history, name), entry);
  }
  for (guint i = 0; i < node->losses->len; i++)
    add_entry(states, (CliState){0}, node->losses->pdata[i]);
  State live = {*CLI_NOW, G_MAXUINT64, NULL};
  live.at.time_s = history->now_s;
  g_array_append_val(states, live);
  g_array_sort(states, by_seq);
  return states;
}

/* Returns the kind of change between two versions, or NULL if there is none. */
static const char *change_between(const CliFile *before, const CliFile *after) {
  if (before->error != 0 && before->error == after->error)
    return NULL;
  if (after->error != 0)
    return "removed";
  if (before->error != 0)
    return "added";
  const QfsDifference difference = cli_file_compare(before, after);
  if (difference == QFS_CONTENT_DIFFERS ||
      (S_ISDIR(after->st.st_mode) && !qfs_same_time(before->st.st_mtim, after->st.st_mtim)))
    return "changed";
  return difference != QFS_NOTHING_DIFFERS ? "attributes" : NULL;
}

/* Returns the user who replaced the file of `previous` by `version`, provided that this was the last change
 * of `version`. Otherwise returns an unknown author. */
static QfsAuthor replacer_of(const State *previous, const CliFile *version) {
  const QfsTrashRow *entry = previous != NULL ? previous->entry : NULL;
  const struct timespec ctime = version->st.st_ctim;
  const gboolean is_last_change = entry != NULL && version->error == 0 &&
                                  entry->time_ns == ctime.tv_sec * NS_PER_S + ctime.tv_nsec;
  return is_last_change ? entry->remover : (QfsAuthor){0};
}

/* `previous` is the last state before `state`, or NULL. */
static void add_row(GArray *rows, const CliFile *version, const char *change, const State *state,
                    const State *previous) {
  const gboolean exists = version->error == 0,
                 was_deleted = previous != NULL && previous->entry != NULL &&
                               previous->entry->kind != QFS_ROW_REPLACED;
  const gint64 removed_s = was_deleted ? previous->at.time_s : state->at.time_s;
  const gint64 time_s = exists ? version->st.st_ctim.tv_sec : removed_s;
  /* If the older row's snapshot is named after this second, a later state gives that row a clearer name. */
  QfsTimelineRow *older = (QfsTimelineRow *)rows->data;
  g_autofree char *time = qfs_snapshot_time_text(time_s);
  if (rows->len > 0 && previous != NULL && previous->at.kind != CLI_STATE_NONE &&
      g_str_equal(older->at.name, time))
    older->at = previous->at;
  const QfsTimelineRow row = {
      .change = change,
      .at = state->at,
      .database_at = exists && cli_file_is_database(version) ? state->at : (CliState){0},
      .time_s = time_s,
      .remover = !exists && was_deleted ? previous->entry->remover : (QfsAuthor){0},
      .replacer = replacer_of(previous, version),
      .size = exists && !S_ISDIR(version->st.st_mode) ? version->st.st_size : -1};
  g_array_prepend_val(rows, row);
}

/* Notes that `state` has the version of `row`. */
static void extend_row(QfsTimelineRow *row, const State *state) {
  row->until_s = state->entry != NULL ? state->at.time_s : G_MAXINT64;
  if (row->database_at.kind != CLI_STATE_NONE)
    row->database_at = state->at;
}

/* Returns TRUE if the path led through a symbolic link in this snapshot, and so was not simply absent. */
static gboolean is_behind_link(const CliHistory *history, const State *state) {
  g_auto(CliFd) top =
      state->at.kind == CLI_STATE_SNAPSHOT ? cli_state_open(history, &state->at) : -1;
  g_auto(CliFd) file = top >= 0 ? cli_open_below(top, history->key, O_PATH) : -1;
  return top >= 0 && file < 0 && errno == ELOOP;
}

/* A rename or an expiry leaves no entry in the trash. If it is the last change, its tombstone names it. */
static void find_last_remover(GArray *rows, const QfsRecord *tombstone) {
  QfsTimelineRow *last = (QfsTimelineRow *)rows->data;
  if (rows->len < 2 || tombstone == NULL || !g_str_equal(last->change, "removed") ||
      last->remover.kind != QFS_AUTHOR_UNKNOWN)
    return;
  const gint64 time_s = tombstone->attr.ctime_ns / NS_PER_S;
  if (time_s >= last[1].at.time_s && (last->at.kind == CLI_STATE_NOW || time_s <= last->at.time_s))
    last->remover = qfs_author_of(tombstone);
}

GArray *qfs_timeline_rows(const CliHistory *history, int *out_status) {
  GArray *rows = g_array_new(FALSE, FALSE, sizeof(QfsTimelineRow));
  g_autoptr(QfsDeleted) node = qfs_deleted_load(history, QFS_LOAD_PATH);
  *out_status = node != NULL ? CLI_OK : CLI_FAILED;
  if (node == NULL)
    return rows;
  g_autoptr(GArray) states = list_states(history, node);
  g_auto(CliFile) before = {.fd = -1, .error = ENOENT};
  const State *previous = NULL;
  gboolean has_before = FALSE, has_gap = FALSE;
  for (guint i = 0; i < states->len; i++) {
    const State *state = &g_array_index(states, State, i);
    cli_progress_set(i, states->len);
    if (state->at.kind == CLI_STATE_NONE) {
      has_gap = TRUE;
      previous = state;
      continue;
    }
    g_auto(CliFile) version = cli_state_find(history, &state->at);
    if (version.error == ESTALE) /* The snapshot or entry has expired meanwhile. */
      continue;
    if (version.error != 0 && version.error != ENOENT) {
      *out_status = cli_history_fail(history, state->at.name, version.error);
      continue;
    }
    const char *change = change_between(&before, &version);
    if (change == NULL && has_gap) /* A file that was not kept has come and gone. */
      change = version.error == 0 ? "changed" : "removed";
    if (version.error == 0 &&
        !has_before) /* The oldest version that is kept need not be the first. */
      change = "changed";
    if (change != NULL && version.error == ENOENT && is_behind_link(history, state))
      continue;
    if (change != NULL)
      add_row(rows, &version, change, state, previous);
    if (rows->len > 0)
      extend_row((QfsTimelineRow *)rows->data, state);
    has_before = TRUE;
    has_gap = FALSE;
    cli_file_clear(&before);
    before = version;
    version.fd = -1;
    previous = state;
  }
  cli_progress_set(0, 0);
  find_last_remover(rows, node->tombstone);
  return rows;
}

char *qfs_timeline_mention_revisions(const CliHistory *history) {
  g_autofree char *path = qfs_shell_path(history->path);
  return g_strdup_printf("etcd's recent revisions may have other versions; try an age, as in "
                         "'quorumfs get --at 1m %s'",
                         path);
}

/* Returns an allocated clause that says where to find other versions of the path. */
static char *mention_versions(const CliHistory *history) {
  int status;
  g_autoptr(GArray) rows = qfs_timeline_rows(history, &status);
  g_autofree char *path = qfs_shell_path(history->path);
  if (rows->len > 0)
    return g_strdup_printf("'quorumfs log %s' lists its versions", path);
  if (history->is_multihost)
    return qfs_timeline_mention_revisions(history);
  return g_strdup("the store has no version of this path");
}

static const char *absence_from(const CliState *state) {
  switch (state->kind) {
  case CLI_STATE_REVISION:
    return "does not exist in revision ";
  case CLI_STATE_SNAPSHOT:
    return "does not exist in snapshot ";
  case CLI_STATE_TRASH:
    return "has no trash entry ";
  default:
    return "does not exist ";
  }
}

int qfs_timeline_fail_absent(const CliHistory *history, const CliState *state) {
  g_autofree char *advice = mention_versions(history);
  cli_refuse(CLI_CODE_NOT_FOUND, CLI_REASON_NO_VERSION, "%s: %s %s%s; %s", history->command,
             history->path, absence_from(state), state->name, advice);
  return CLI_FAILED;
}

char *qfs_timeline_mention_backup(const CliHistory *history) {
  g_autofree char *key = g_strconcat(history->key, "~", NULL);
  CliHistory backup = *history;
  backup.key = key;
  g_autoptr(QfsDeleted) node =
      qfs_name_is_valid(cli_name_of(key), NULL) ? qfs_deleted_load(&backup, QFS_LOAD_PATH) : NULL;
  const QfsTrashRow *entry = node != NULL ? qfs_deleted_entry(node, 1) : NULL;
  if (entry == NULL || entry->is_directory)
    return g_strdup("");
  g_autofree char *path = cli_path_word(history->root, key, FALSE),
                  *time = cli_time_text(qfs_trash_row_time_s(entry));
  return g_strdup_printf("the trash has %s (deleted %s), which may be an editor's copy of the "
                         "previous version; ",
                         path, time);
}

gboolean qfs_timeline_names_row(const GArray *rows, CliWhen when) {
  g_autofree char *name = qfs_snapshot_time_text(when.time_s);
  for (guint i = 0; i < rows->len && when.form == CLI_WHEN_TIME; i++) {
    const QfsTimelineRow *row = &g_array_index(rows, QfsTimelineRow, i);
    if (g_str_equal(row->at.name, name) || g_str_equal(row->database_at.name, name))
      return TRUE;
  }
  return FALSE;
}
