/* undelete.c - the `quorumfs undelete` command. It reads the options, and decides for each path whether the
 * files come from a snapshot or from the trash. undelete_private.h lists the other parts. */
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/output.h"
#include "fs/cli/history/when/choice.h"
#include "fs/cli/history/when/timeline.h"
#include "fs/cli/history/when/when.h"
#include "fs/cli/undelete/undelete_private.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/hash.h"

#include <string.h>

static void undelete_clear(Undelete *u) {
  cli_history_clear(&u->history);
  g_free(u->target);
  g_string_free(u->text, TRUE);
  g_free(u->existing_path);
  qfs_start_clear(&u->start);
  g_clear_pointer(&u->top, qfs_deleted_free);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Undelete, undelete_clear)

/* An age changes its meaning as time passes, so all paths of one store use the first snapshot. */
static int use_snapshot(Undelete *u, const char *when) {
  const CliState *earlier = g_hash_table_lookup(u->snapshots, u->history.root);
  u->at = earlier != NULL ? *earlier : (CliState){0};
  const int status = cli_state_resolve(&u->history, when, CLI_SCOPE_SNAPSHOT, &u->at);
  if (status != CLI_OK)
    return status;
  if (u->at.kind == CLI_STATE_NOW)
    return undelete_fail_with_nothing_missing(u);
  g_hash_table_insert(u->snapshots, g_strdup(u->history.root), g_memdup2(&u->at, sizeof u->at));
  g_auto(CliFile) version = cli_state_find(&u->history, &u->at);
  if (version.error == ENOENT)
    return qfs_timeline_fail_absent(&u->history, &u->at);
  if (version.error != 0)
    return cli_history_fail(&u->history, u->history.path, version.error);
  return undelete_restore(u);
}

static gboolean is_in_snapshot(const char *path) {
  return strstr(path, "/.quorumfs/" QFS_SNAPSHOTS_NAME) != NULL ||
         strstr(path, "/.quorumfs/" QFS_BEFORE_NAME) != NULL ||
         strstr(path, "/.quorumfs/" QFS_AT_NAME) != NULL;
}

/* Resolves the argument of --into. On failure, prints an error and returns NULL. */
static CliPath *resolve_into(const char *into) {
  g_autofree char *directory = g_strconcat(into, "/", NULL);
  g_autoptr(CliPath) found = cli_resolve(directory, CLI_PATH_CHANGES);
  if (found == NULL)
    return NULL;
  int error = found->error;
  if (*into == '\0')
    error = ENOENT;
  else if (is_in_snapshot(found->absolute))
    error = EROFS;
  if (error == 0)
    return g_steal_pointer(&found);
  cli_refuse(cli_code(error), cli_reason(error), "undelete: %s: %s", into, g_strerror(error));
  return NULL;
}

static int run(Undelete *u, const char *path, const char *when) {
  const CliHistory *history = &u->history;
  int status = cli_history_find(&u->history, path, u->list ? 0 : CLI_PATH_CHANGES);
  if (status != CLI_OK)
    return status;
  g_autofree char *whole = g_build_filename(history->root, history->key, NULL);
  if (g_hash_table_contains(u->summary->returned, whole))
    return CLI_OK; /* As in `undelete db db-wal`. */
  if (u->into != NULL && when == NULL) {
    g_auto(CliFile) live = cli_state_find(history, CLI_NOW);
    when = live.error == 0 && !S_ISDIR(live.st.st_mode) ? QFS_WHEN_PREVIOUS : NULL;
    /* A store may have a snapshot with that name, although no new one can get it. */
    if (when != NULL && cli_when_parse(history, when).form == CLI_WHEN_NAME) {
      cli_error("undelete: a snapshot is named 'previous', so choose a version with --at; see "
                "'quorumfs log'");
      return CLI_FAILED;
    }
  }
  /* The name of a restore point can be that of an entry anywhere below the path. */
  CliState named = when != NULL ? cli_state_named(history, when) : (CliState){0};
  if (g_strcmp0(when, QFS_WHEN_PREVIOUS) == 0)
    status = cli_state_resolve(history, when, CLI_SCOPE_VERSION, &named);
  else if (!u->list && !u->all)
    status = cli_state_check_links(history, when);
  if (status != CLI_OK)
    return status;
  if (when == NULL || named.kind == CLI_STATE_TRASH)
    return undelete_from_trash(u, &named);
  return use_snapshot(u, when);
}

int cli_undelete(int argc, char **argv) {
  g_autofree char *at = NULL, *into = NULL;
  gboolean list = FALSE, all = FALSE;
  const GOptionEntry entries[] = {
      {"list", 'l', 0, G_OPTION_ARG_NONE, &list, "list what the trash has at and below PATH", NULL},
      {"all", 0, 0, G_OPTION_ARG_NONE, &all, "with --into, include earlier removals", NULL},
      {"at", 0, 0, G_OPTION_ARG_FILENAME, &at, "use this snapshot, or this entry of the trash",
       "WHEN"},
      {"into", 0, 0, G_OPTION_ARG_FILENAME, &into, "restore into this existing directory", "DIR"},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "PATH...",
      .summary = "Restore deleted files or directories from the trash. Existing files are never\n"
                 "overwritten; to undo an overwrite, use 'quorumfs restore'.",
      .description = "If several removals could be meant, the command lists them and changes "
                     "nothing.\n\n" CLI_HELP_WHEN,
      .min = 1,
      .max = G_MAXINT,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  if (list + all + (at != NULL) > 1 || (list && into != NULL)) {
    cli_fail(CLI_CODE_USAGE,
             "undelete: give only one of --list, --all and --at, and no --into with --list");
    return CLI_USAGE;
  }
  if (all && into == NULL) {
    cli_fail(CLI_CODE_USAGE, "undelete: --all requires --into DIR, because it would mix files of "
                             "different times with the current ones");
    return CLI_USAGE;
  }
  g_autoptr(CliPath) destination = into != NULL ? resolve_into(into) : NULL;
  if (into != NULL && destination == NULL)
    return CLI_FAILED;
  status = CLI_OK;
  g_autoptr(GHashTable) snapshots =
      g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, g_free);
  g_autoptr(json_t) result = cli_json_result();
  g_autoptr(json_t) paths = json_array(), added = json_array(), withheld = json_array(),
                    expiring = json_array();
  g_autoptr(GHashTable) returned = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  g_autoptr(GHashTable) parents = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  const gint64 began_us = g_get_real_time();
  Summary summary = {result, paths, added, withheld, expiring, returned, parents, FALSE};
  for (guint i = 0; arguments[i] != NULL && cli_stopped_by == 0; i++) {
    int own = CLI_FAILED;
    if (into == NULL || destination != NULL || (destination = resolve_into(into)) != NULL) {
      g_auto(Undelete) u = {.history = {.command = "undelete",
                                        .effect = CLI_ADDS_FILES,
                                        .began_us = began_us,
                                        .into = destination != NULL ? destination->absolute : NULL},
                            .at = *CLI_NOW,
                            .text = g_string_new(NULL),
                            .snapshots = snapshots,
                            .into = destination,
                            .summary = &summary,
                            .list = list,
                            .all = all};
      own = run(&u, arguments[i], at);
    }
    g_clear_pointer(&destination, cli_path_free);
    own = cli_choice_run(own);
    status = MAX(status, own);
  }
  if (!summary.has_result)
    return status;
  json_object_set(result, "added", added);
  json_object_set(result, "skipped", paths);
  json_object_set(result, "sidecars", withheld);
  json_object_set(result, "expiring", expiring);
  const int printed = list ? undelete_show_list(paths) : cli_confirm(result, "%s", "");
  return MAX(status, printed);
}
