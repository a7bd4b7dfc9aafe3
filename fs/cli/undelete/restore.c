/* restore.c - runs the rollback of `quorumfs undelete`, which only adds files. */
#include "fs/cli/client/states.h"
#include "fs/cli/common/error.h"
#include "fs/cli/history/common/copy_file.h"
#include "fs/cli/undelete/undelete_private.h"
#include "fs/util/snapshot_name.h"

/* Prints an error and returns TRUE if the --into directory already has an entry with the name of
 * the file to be restored. Merely skipping the file would be wrong, because the user has asked
 * for a particular version in that directory. */
static gboolean refuse_taken_name(const Undelete *u, const QfsRollback *rollback,
                                  const char *name) {
  g_auto(CliFile) old = qfs_rollback_find_old(rollback, name);
  if (old.error != 0)
    return FALSE;
  const QfsRestoreNode *node = rollback->nodes != NULL ? rollback->nodes->pdata[0] : NULL;
  const gboolean is_tree = node != NULL ? node->children->len > 0 : S_ISDIR(old.st.st_mode);
  if (is_tree || !qfs_name_is_taken(rollback->live, name))
    return FALSE;
  cli_refuse(cli_code(EEXIST), CLI_REASON_NAME_TAKEN,
             "undelete: %s already contains '%s'; choose another directory for --into", u->target,
             name);
  return TRUE;
}

int undelete_restore(Undelete *u) {
  u->target = g_strdup(u->into != NULL ? u->into->absolute : u->history.root);
  g_auto(CliFd) to = cli_open_below(u->into != NULL ? u->into->file : u->history.store->root, "",
                                    CLI_OPEN_DIRECTORY);
  if (to < 0)
    return cli_history_fail(&u->history, u->target, errno);
  const gboolean is_by_name = u->into != NULL && u->history.key[0] != '\0';
  /* Keeping the snapshot's root open prevents the snapshot from expiring. */
  g_auto(CliFd) trash = cli_states_open(u->history.store, "", O_PATH),
                top = cli_state_open(&u->history, &u->at),
                from = cli_open_parent(top, is_by_name && u->removal == NULL ? u->history.key : "");
  if (from < 0)
    return cli_history_fail(&u->history, u->removal == NULL ? u->at.name : u->history.root, errno);
  g_auto(QfsRollback) rollback = {.old = from,
                                  .live = to,
                                  .nodes = u->removal != NULL ? u->removal->nodes : NULL,
                                  .trash = trash,
                                  .only_adds = TRUE,
                                  .ignores_deadlines = u->into != NULL,
                                  .skew_ms = u->history.skew_ms};
  const char *key = is_by_name ? cli_name_of(u->history.key) : u->history.key;
  const int error = qfs_rollback_plan(&rollback, key);
  if (error != 0)
    return cli_history_fail(&u->history, u->history.path, error);
  if (is_by_name && refuse_taken_name(u, &rollback, key))
    return CLI_FAILED;
  qfs_rollback_apply(&rollback, -1);
  u->expiring = rollback.skipped->len;
  for (guint i = 0; i < rollback.skipped->len; i++) {
    g_autofree char *path = g_build_filename(u->target, rollback.skipped->pdata[i], NULL);
    json_array_append_new(u->summary->expiring, qfs_json_string(path));
  }
  undelete_report_actions(u, &rollback);
  if (u->removal != NULL)
    undelete_report_left_out(u);
  int status = undelete_print_counts(u);
  if (u->restored + u->failed + u->expiring == 0 && cli_stopped_by == 0)
    status = undelete_fail_with_nothing_missing(u);
  if (cli_stopped_by != 0) {
    cli_fail(CLI_CODE_FAILED,
             "undelete: interrupted; run the command again to restore the remaining files");
    status = CLI_FAILED;
  }
  if (u->ran_out_of_space)
    cli_fail(CLI_CODE_WARNING,
             "undelete: the disk is full, and further writes may discard history to "
             "free space; restore the remaining files to another disk now, with --into");
  return status;
}
