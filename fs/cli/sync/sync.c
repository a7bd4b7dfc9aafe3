/* sync.c - the `quorumfs sync` command, which keeps LOCAL/current equal to one state of a directory.
 *
 * It is a watch whose batches have a built-in action. Nothing is remembered on the disk, so every start publishes a
 * copy and runs the hook, which completes whatever a crash has interrupted.
 */
#include "fs/cli/sync/sync_private.h"

#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/output.h"
#include "fs/cli/history/common/compare.h"
#include "fs/cli/watching/process_group.h"
#include "fs/cli/watching/watching.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#define DEFAULT_BATCH_MS 500

typedef struct {
  const char *const *excluded;
  const char *check, *hook; /* The commands of --check and --exec, or NULL. */
  SyncLocal *local;

  /* The last state that this process has published, and the name of its copy, or NULL. Its digests would confirm
   * guesses of secrets, so they stay in memory. */
  SyncState *published;
  char *current;
  char *previous; /* The name of the copy before it, which readers may still be using, or NULL. */
  gboolean is_complete; /* Every step of that publication has succeeded, apart from the hook. */
  gboolean is_hook_due;
} Sync;

/* Runs the shell commands `setup`, and then the user's `command`, whose output is kept out of the JSON. */
static gboolean run_shell(const char *setup, const char *command, const char *directory, char **env,
                          GError **error) {
  g_autofree char *script = g_strconcat(cli_run.json ? "exec >&2; " : "", setup, command, NULL);
  return cli_process_group_run(script, directory, env, error);
}

static gboolean run_check(const Sync *sync, int copy, const char *files, const char *target) {
  if (sync->check == NULL)
    return TRUE;
  g_autofree char *path = g_build_filename(sync->local->path, target, NULL);
  g_auto(CliFd) top = cli_open_below(copy, files, O_PATH | O_DIRECTORY);
  if (top < 0) {
    cli_fail_errno(path, errno, "nothing was published");
    return FALSE;
  }
  g_autofree char *directory = qfs_descriptor_path(top);
  g_auto(GStrv) env = g_environ_setenv(g_get_environ(), "PWD", path, TRUE);
  g_autoptr(GError) error = NULL;
  /* A file that the check renders may contain private keys. */
  if (run_shell("umask 077; ", sync->check, directory, env, &error))
    return TRUE;
  cli_error("sync: nothing was published, because the check failed: %s", error->message);
  return FALSE;
}

static gboolean run_hook(Sync *sync) {
  g_autoptr(GError) error = NULL;
  if (sync->hook != NULL && !run_shell("", sync->hook, NULL, NULL, &error)) {
    cli_error("sync: the copy is published, but the command of --exec failed: %s", error->message);
    return FALSE;
  }
  sync->is_hook_due = FALSE;
  return TRUE;
}

/* Writes and checks a copy, and points `current` to it. Returns its newly allocated name. */
static char *switch_to(Sync *sync, const SyncState *state) {
  g_autofree char *name = NULL;
  g_auto(CliFd) copy = sync_local_begin_copy(sync->local, &name);
  if (copy < 0 || !sync_write(state, copy, sync->local->path)) {
    g_clear_pointer(&sync->previous, g_free); /* The next attempt may need its space. */
    return NULL;
  }
  g_autofree char *files = sync_files_path(state), *target = g_build_filename(name, files, NULL);
  if (!run_check(sync, copy, files, target) || !sync_local_switch(sync->local, copy, target))
    return NULL;
  return g_steal_pointer(&name);
}

static void confirm(const Sync *sync) {
  const guint n_keys = sync->published->n_keys;
  g_autofree char *path = g_build_filename(sync->local->path, SYNC_CURRENT, NULL);
  g_autoptr(json_t) result = cli_json_result();
  qfs_json_set_text(result, "path", path);
  qfs_json_set_number(result, "keys", n_keys);
  cli_confirm(result, "published %u %s in %s\n", n_keys, n_keys == 1 ? "key" : "keys", path);
}

/* Explains once why opening LOCAL has not been enough. */
static void note_private_mount(const Sync *sync, const SyncState *state) {
  struct stat st;
  const gboolean is_open =
      fstat(sync->local->dir, &st) == 0 && (st.st_mode & (S_IXGRP | S_IXOTH)) != 0;
  if (sync->published == NULL && is_open && !state->admits_others)
    cli_note("sync: only you can read the copy, because the store is mounted without allow_other");
}

/* Publishes the present state of `path`, unless that is published already. */
static gboolean publish(Sync *sync, const char *path) {
  g_autoptr(SyncState) state = sync_state_read(path, sync->excluded);
  g_autofree char *replaced = NULL;
  if (state == NULL || !sync_local_find_current(sync->local, &replaced))
    return FALSE;
  const gboolean is_known = replaced != NULL && g_strcmp0(replaced, sync->current) == 0;
  const gboolean is_intact = is_known && sync->is_complete && sync_local_has_current(sync->local);
  if (is_intact && sync_state_equal(sync->published, state))
    return TRUE;
  sync_local_prune(sync->local, sync->previous);
  /* No earlier copy may show a key to somebody who has lost access to it. Only the published one must stay open
   * until the switch. The second call repeats whatever fails here. */
  const gboolean may_stay_open = is_intact && sync_state_keeps_readers(sync->published, state);
  if (!may_stay_open)
    sync_local_close_copies(sync->local, replaced);
  char *name = switch_to(sync, state);
  if (name == NULL) {
    sync_local_prune(sync->local, sync->previous);
    return FALSE;
  }
  const gboolean is_protected = may_stay_open || sync_local_close_copies(sync->local, name);
  sync->is_complete = sync_local_flush(sync->local) && is_protected;
  sync->is_hook_due = TRUE;
  note_private_mount(sync, state);
  g_clear_pointer(&sync->published, sync_state_free);
  sync->published = g_steal_pointer(&state);
  g_free(sync->current);
  sync->current = name;
  g_free(sync->previous);
  sync->previous = g_steal_pointer(&replaced);
  confirm(sync);
  return sync->is_complete;
}

/* Starts afresh if somebody has removed LOCAL. */
static gboolean keep_local(Sync *sync) {
  if (!sync_local_is_gone(sync->local))
    return TRUE;
  SyncLocal *local = sync_local_open(sync->local->path);
  if (local == NULL)
    return FALSE;
  sync_local_free(sync->local);
  sync->local = local;
  return TRUE;
}

static gboolean update(const char *path, gpointer data) {
  Sync *sync = data;
  const gboolean is_published = keep_local(sync) && publish(sync, path);
  cli_values_discard_all();
  if (!sync->is_hook_due)
    return is_published;
  /* A bad new state does not keep the service from loading the last good one. */
  const gboolean is_loaded = run_hook(sync);
  sync_local_prune(sync->local, sync->previous);
  return is_published && is_loaded;
}

static int update_once(Sync *sync, const char *path) {
  if (update(path, sync))
    return CLI_OK;
  return sync->published != NULL ? CLI_UNKNOWN : CLI_FAILED;
}

static gboolean check_command(const char *option, const char *command) {
  if (command == NULL || *command != '\0')
    return TRUE;
  cli_fail(CLI_CODE_USAGE, "sync: --%s: the command is empty", option);
  return FALSE;
}

/* Returns FALSE if the command must end. A directory that is missing or out of reach may still appear, but one that is
 * outside a store is a mistake. */
static gboolean check_source(const char *path, gboolean once) {
  g_autoptr(CliPath) found = cli_find(path, CLI_PATH_FOLLOW | CLI_PATH_CHANGES);
  if (found == NULL || cli_refuse_reserved(path, found->key))
    return FALSE;
  if (found->error == 0)
    return TRUE;
  /* During an outage, each of the lookups before the first attempt would wait in silence. */
  if (once || cli_code(found->error) == CLI_CODE_NO_QUORUM)
    cli_fail_errno(path, found->error, "nothing was published");
  return !once;
}

int cli_sync(int argc, char **argv) {
  g_autofree char *check = NULL, *hook = NULL, *batch = NULL;
  g_auto(GStrv) excluded = NULL;
  gboolean once = FALSE;
  const GOptionEntry entries[] = {
      {"check", 0, 0, G_OPTION_ARG_FILENAME, &check,
       "publish only if this succeeds in the new copy", "COMMAND"},
      {"exec", 0, 0, G_OPTION_ARG_FILENAME, &hook, "run a shell command after publishing",
       "COMMAND"},
      {"once", 0, 0, G_OPTION_ARG_NONE, &once, "try once and exit", NULL},
      {"batch", 0, 0, G_OPTION_ARG_FILENAME, &batch, "wait until DIR is this quiet (default 500ms)",
       "DURATION"},
      {"exclude", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &excluded,
       "omit matching names and all below them", "GLOB"},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "DIR LOCAL",
      .summary = "Keep LOCAL/current equal to the last good state of DIR, so that a service can\n"
                 "read it while the store is down. Failed steps are retried.",
      .description = "For a service of another user, mount with allow_other and chmod 755 LOCAL.\n"
                     "It can then read the copies of the keys that it may read. Example:\n"
                     "  quorumfs sync ~/kv/nginx /var/lib/nginx-conf \\\n"
                     "    --check 'nginx -t -c \"$PWD/nginx.conf\"' --exec 'nginx -s reload'\n",
      .min = 2,
      .max = 2,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  guint64 quiet_ms = DEFAULT_BATCH_MS;
  if (!check_command("check", check) || !check_command("exec", hook) ||
      !cli_check_excluded(excluded) ||
      !cli_parse_range("batch", CLI_WATCH_QUIET_RANGE, batch, &quiet_ms))
    return CLI_USAGE;
  if (once && batch != NULL) {
    cli_fail(CLI_CODE_USAGE, "sync: --batch cannot be combined with --once");
    return CLI_USAGE;
  }
  cli_watch_defer_unmount_signal();
  if (!check_source(arguments[0], once))
    return CLI_FAILED;
  static const char *const no_patterns[] = {NULL};
  Sync sync = {.excluded = excluded != NULL ? (const char *const *)excluded : no_patterns,
               .check = check,
               .hook = hook,
               .local = sync_local_open(arguments[1])};
  if (sync.local == NULL)
    return CLI_FAILED;
  const CliWatchOptions watch = {.path = arguments[0],
                                 .excluded = excluded,
                                 .on_batch = update,
                                 .data = &sync,
                                 .batches = TRUE,
                                 .quiet_ms = quiet_ms,
                                 .count = G_MAXUINT64};
  status = once ? update_once(&sync, arguments[0]) : cli_watch_run(&watch);
  g_clear_pointer(&sync.published, sync_state_free);
  g_free(sync.current);
  g_free(sync.previous);
  sync_local_free(sync.local);
  return status;
}
