/* transaction.c - resolves the keys of a transaction as `put` and `delete` do, and sends it. See transaction.h.
 *
 * The first attempt leaves the keys to the daemon, because looking them up would cost more than the
 * transaction. The daemon refuses a symbolic link or a missing directory, and the next attempt deals with it.
 *
 * The daemon needs the directory of each step, except for a deletion that it carries out. If that is missing
 * and no put creates it, the step requires the first missing name to be absent instead. Should that name appear
 * meanwhile, the keys are resolved again.
 */
#include "fs/cli/tree/transaction.h"

#include "cluster/batch_load.h"
#include "cluster/request.h"
#include "fs/cli/client/change.h"
#include "fs/cli/client/explain.h"
#include "fs/cli/client/key.h"
#include "fs/cli/client/own_locks.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/link_condition.h"
#include "fs/cli/common/output.h"
#include "fs/cli/tree/tree.h"

#include <errno.h>
#include <string.h>

#define ATTEMPTS_MAX 10
/* In place of an exit status: the keys must be resolved again. */
#define AGAIN (-1)

typedef struct {
  const CliEntry *entry;
  char *name; /* The key's path relative to the mount point. */
  QfsAnchor anchor;
  CliPath *found; /* NULL in a quick attempt. */
  /* The first missing name if the key's directory is missing, and otherwise NULL. */
  char *first_name;
  CliStep *step;
} Key;

typedef struct {
  const CliPath *top;
  const char *path;
  gboolean is_quick; /* The keys are not resolved. */
  CliChangeFlags flags;
  Key keys[QFS_BATCH_KEYS_MAX];
  CliStep steps[QFS_BATCH_KEYS_MAX];
  guint n_keys, n_steps;
} Attempt;

static void attempt_clear(Attempt *attempt) {
  for (guint i = 0; i < attempt->n_keys; i++) {
    cli_path_free(attempt->keys[i].found);
    g_free(attempt->keys[i].name);
    g_free(attempt->keys[i].first_name);
  }
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Attempt, attempt_clear)

/* Returns TRUE if the key's check has failed already, because its directory is missing. */
static gboolean is_doomed(const Key *key) {
  return key->first_name != NULL && qfs_action_needs_key(&key->entry->action);
}

static gboolean has_doomed_key(const Attempt *attempt) {
  for (guint i = 0; i < attempt->n_keys; i++)
    if (is_doomed(&attempt->keys[i]))
      return TRUE;
  return FALSE;
}

/* Returns TRUE if the steps are only tested, for a dry run or to find the other checks that fail. */
static gboolean is_rehearsal(const Attempt *attempt) {
  return cli_run.dry_run || has_doomed_key(attempt);
}

/* ---- Limits ---- */

/* Prints an error and returns FALSE unless `excess`, which `key` has caused, is QFS_BATCH_FITS. */
static gboolean admit_load(QfsBatchExcess excess, const char *key) {
  static const char *const limits[] = {
      [QFS_BATCH_TOO_MANY_KEYS] = G_STRINGIFY(QFS_BATCH_KEYS_MAX) " keys",
      [QFS_BATCH_TOO_MANY_BYTES] = "512 KiB of values",
      [QFS_BATCH_TOO_MANY_DIRECTORIES] =
          G_STRINGIFY(QFS_BATCH_DIRECTORIES_MAX) " directories with absent keys"};
  if (excess == QFS_BATCH_VALUE_TOO_LARGE)
    cli_refuse(CLI_CODE_TOO_LARGE, CLI_REASON_TRANSACTION_LIMIT,
               "txn: the value of '%s' exceeds the limit of 64 KiB; put it under a new name, and "
               "switch a small key to that name",
               key);
  else if (excess != QFS_BATCH_FITS)
    cli_refuse(
        CLI_CODE_TOO_LARGE, CLI_REASON_TRANSACTION_LIMIT,
        "txn: a transaction takes at most %s; 'quorumfs import' takes more, but not atomically",
        limits[excess]);
  return excess == QFS_BATCH_FITS;
}

gboolean cli_txn_check_limits(const GPtrArray *entries) {
  QfsBatchLoad load = {0};
  for (guint i = 0; i < entries->len; i++) {
    const CliEntry *entry = entries->pdata[i];
    if (entry->type != CLI_ENTRY_DIRECTORY &&
        !admit_load(qfs_batch_load_add(&load, entry->value.size), entry->key))
      return FALSE;
  }
  return TRUE;
}

static gboolean check_directories(const Attempt *attempt) {
  QfsBatchLoad load = {0};
  for (const Key *key = attempt->keys; key < attempt->keys + attempt->n_keys; key++) {
    const gboolean is_absent = key->found != NULL && key->found->error == ENOENT;
    if (is_absent && !admit_load(qfs_batch_load_note_absent(&load, key->name), key->entry->key))
      return FALSE;
  }
  return TRUE;
}

/* ---- Resolving the keys ---- */

static CliKeyUse use_of(const Key *key) {
  static const CliKeyUse uses[] = {[QFS_KEY_REQUIRE] = CLI_USE_READ,
                                   [QFS_KEY_PUT] = CLI_USE_PUT,
                                   [QFS_KEY_DELETE] = CLI_USE_DELETE};
  return uses[key->entry->action.kind];
}

/* Binds the key only to the top directory. Returns AGAIN for anything unusual. */
static int resolve_quickly(const Attempt *attempt, Key *key) {
  const CliPath *top = attempt->top;
  if (top->error != 0 || cli_may_inherit_file(key->entry->key))
    return AGAIN;
  const gboolean is_at_root = *top->key == '\0';
  key->name = g_strconcat(top->key, is_at_root ? "" : "/", key->entry->key, NULL);
  key->anchor = cli_anchor_above(top->key, top->st.stx_ino);
  key->anchor.depth += !is_at_root;
  /* A condition counts as a change here, because only a lookup shows whether a mount hides its key. */
  return cli_key_check_name(top->store, key->name, key->name, CLI_USE_PUT, NULL) ? CLI_OK : AGAIN;
}

static int resolve(const Attempt *attempt, Key *key) {
  const CliStore *store = attempt->top->store;
  const gboolean follows = key->entry->action.kind != QFS_KEY_DELETE;
  g_autofree char *path = g_build_filename(attempt->path, key->entry->key, NULL);
  g_autoptr(GError) error = NULL;
  CliPath *found = key->found =
      cli_path_find_in(store, path, CLI_PATH_CHANGES | (follows ? CLI_PATH_FOLLOW : 0), &error);
  if (found == NULL || !cli_key_check(store, found, path, use_of(key), &error))
    return cli_report(error);
  cli_path_let_go(found);
  key->name = g_strdup(found->key);
  key->anchor = cli_path_anchor(found);
  key->first_name = strchr(found->rest, '/') != NULL ? cli_path_first_name(found) : NULL;
  return CLI_OK;
}

/* Returns AGAIN if it has created directories. */
static int make_parents(Attempt *attempt) {
  int status = CLI_OK;
  for (guint i = 0; i < attempt->n_keys; i++) {
    Key *key = &attempt->keys[i];
    if (key->first_name == NULL || key->entry->action.kind != QFS_KEY_PUT)
      continue;
    const int error = cli_path_make_parents(key->found);
    if (error != 0)
      return cli_fail_errno(key->found->absolute, error,
                            cli_explain(attempt->top->store, CLI_WHILE_PREPARING, error));
    status = AGAIN;
  }
  return status;
}

/* ---- Steps ---- */

/* Adds the key to the step of its file. Links can lead several keys to one file, and several keys can lie
 * below one missing name. */
static int add_step(Attempt *attempt, Key *key) {
  const char *name = key->first_name != NULL ? key->first_name : key->name;
  CliStep *step = attempt->steps;
  while (step < attempt->steps + attempt->n_steps && strcmp(step->key, name) != 0)
    step++;
  if (step == attempt->steps + attempt->n_steps)
    attempt->steps[attempt->n_steps++] = (CliStep){.key = name, .anchor = key->anchor};
  key->step = step;
  QfsKeyAction action = key->entry->action;
  if (key->first_name != NULL) {
    /* A change is never carried out here, but it tests the permission. */
    const gboolean tests =
        step->action.kind == QFS_KEY_REQUIRE && (action.kind == QFS_KEY_PUT || !is_doomed(key));
    action = (QfsKeyAction){.kind = tests ? action.kind : QFS_KEY_REQUIRE,
                            .has_condition = !step->action.has_condition};
  }
  const gboolean changes = action.kind != QFS_KEY_REQUIRE;
  if ((changes && step->action.kind != QFS_KEY_REQUIRE) ||
      (action.has_condition && step->action.has_condition &&
       action.if_timestamp != step->action.if_timestamp)) {
    cli_fail(CLI_CODE_USAGE, "txn: the key '%s' leads to %s/%s, which another step has too",
             key->entry->key, attempt->top->store->path, name);
    return CLI_USAGE;
  }
  const QfsKeyAction condition = action.has_condition ? action : step->action;
  if (changes) {
    step->action = action;
    step->read = cli_value_read;
    step->value = &key->entry->value;
  }
  step->action.has_condition = condition.has_condition;
  step->action.if_timestamp = condition.if_timestamp;
  return CLI_OK;
}

/* ---- The outcome ---- */

static int print_applied(const Attempt *attempt) {
  g_autoptr(json_t) result = cli_json_result();
  json_t *keys = json_array();
  for (guint i = 0; cli_run.json && i < attempt->n_keys; i++) {
    const Key *key = &attempt->keys[i];
    g_autofree char *timestamp =
        g_strdup_printf("%" G_GUINT64_FORMAT, key->first_name == NULL ? key->step->timestamp : 0);
    json_t *element = json_object();
    qfs_json_set_text(element, "key", key->entry->key);
    qfs_json_set_text(element, "timestamp", cli_run.dry_run ? NULL : timestamp);
    json_array_append_new(keys, element);
  }
  qfs_json_set_text(result, "outcome", "applied");
  json_object_set_new(result, "entries", keys);
  const int status = cli_confirm(result, "%sapplied\n", cli_run.dry_run ? "would be " : "");
  return status == CLI_OK || cli_run.dry_run ? status : CLI_UNKNOWN;
}

static void print_conflict(const Key *key, guint64 stored, gboolean fails_check) {
  g_autofree char *timestamp = g_strdup_printf("%" G_GUINT64_FORMAT, stored);
  const char *name = key->entry->key;
  if (!fails_check)
    cli_fail_conflict(
        name, timestamp,
        "txn: %s: the given timestamp does not exceed that of the key or its deletion", name);
  else if (stored == 0)
    cli_fail_conflict(name, timestamp, "txn: %s: the check fails: the key does not exist", name);
  else
    cli_fail_conflict(name, timestamp, "txn: %s: the check fails: the current timestamp is %s",
                      name, timestamp);
}

/* Returns AGAIN if only a missing name has appeared. With --quiet, a conflict shows only in the exit
 * status, as for `put`. */
static int report_conflicts(const Attempt *attempt) {
  int status = AGAIN;
  for (guint i = 0; i < attempt->n_keys; i++) {
    const Key *key = &attempt->keys[i];
    const QfsKeyAction *action = &key->entry->action;
    const gboolean has_own_step = key->first_name == NULL;
    const guint64 stored = has_own_step ? key->step->timestamp : 0;
    const gboolean is_refused = has_own_step && key->step->outcome != QFS_STEP_APPLIED;
    const gboolean fails_check =
        (is_refused || is_doomed(key)) && action->has_condition && action->if_timestamp != stored;
    if (!fails_check && !(is_refused && action->has_timestamp))
      continue;
    status = CLI_CONFLICT;
    if (!cli_run.quiet)
      print_conflict(key, stored, fails_check);
  }
  return status;
}

static gboolean refuse_link_conditions(const Attempt *attempt) {
  for (const Key *key = attempt->keys; key < attempt->keys + attempt->n_keys; key++) {
    if (key->step->outcome != QFS_STEP_CONFLICTS)
      continue;
    g_autofree char *path = g_build_filename(attempt->path, key->entry->key, NULL);
    if (cli_refuse_link_condition(path, &key->entry->action))
      return TRUE;
  }
  return FALSE;
}

/* Returns TRUE if the daemon's errno value may be due to how the keys were resolved. */
static gboolean calls_for_retry(const Attempt *attempt, int error) {
  if (error == EISDIR || error == ENOENT || error == ESTALE)
    return TRUE;
  return attempt->is_quick && (error == EINVAL || error == EFBIG || error == ENOTDIR);
}

static int send_steps(Attempt *attempt) {
  const CliChangeFlags flags = is_rehearsal(attempt) ? CLI_CHANGE_DRY_RUN : attempt->flags;
  g_autoptr(GError) error = NULL;
  if (!cli_change_send(attempt->top->store, attempt->path, attempt->steps, attempt->n_steps, flags,
                       &error))
    return calls_for_retry(attempt, error->code) ? AGAIN : cli_report(error);
  const gboolean is_applied = cli_change_is_applied(attempt->steps, attempt->n_steps);
  if (!is_applied && refuse_link_conditions(attempt))
    return CLI_FAILED;
  return is_applied && !has_doomed_key(attempt) ? print_applied(attempt)
                                                : report_conflicts(attempt);
}

static int try_once(const CliPath *top, const char *path, const GPtrArray *entries,
                    gboolean is_quick, CliChangeFlags flags) {
  g_auto(Attempt) attempt = {.top = top, .path = path, .is_quick = is_quick, .flags = flags};
  g_assert(entries->len <= QFS_BATCH_KEYS_MAX);
  int status = CLI_OK;
  while (status == CLI_OK && attempt.n_keys < entries->len) {
    Key *key = &attempt.keys[attempt.n_keys];
    key->entry = entries->pdata[attempt.n_keys++];
    status = is_quick ? resolve_quickly(&attempt, key) : resolve(&attempt, key);
  }
  for (guint i = 0; status == CLI_OK && i < attempt.n_keys; i++)
    if (attempt.keys[i].entry->action.kind == QFS_KEY_DELETE && !is_rehearsal(&attempt))
      g_clear_pointer(&attempt.keys[i].first_name, g_free);
  /* The keys that have a directory come first, so that their own checks prevail. */
  for (guint i = 0; status == CLI_OK && i < attempt.n_keys; i++)
    if (attempt.keys[i].first_name == NULL)
      status = add_step(&attempt, &attempt.keys[i]);
  for (guint i = 0; status == CLI_OK && i < attempt.n_keys; i++)
    if (attempt.keys[i].first_name != NULL)
      status = add_step(&attempt, &attempt.keys[i]);
  if (status == CLI_OK && !check_directories(&attempt))
    status = CLI_FAILED;
  if (status == CLI_OK && !is_rehearsal(&attempt))
    status = make_parents(&attempt);
  return status == CLI_OK ? send_steps(&attempt) : status;
}

int cli_txn_run_joined(const CliPath *top, const char *path, const GPtrArray *entries) {
  return try_once(top, path, entries, TRUE, CLI_CHANGE_DIVISIBLE);
}

int cli_txn_run(const CliPath *top, const char *path, const GPtrArray *entries) {
  for (guint i = 0; i < ATTEMPTS_MAX; i++) {
    const int status = try_once(top, path, entries, i == 0, 0);
    if (status != AGAIN)
      return status;
  }
  return cli_fail_errno(path, EBUSY,
                        "the directories of the keys kept changing; no key was changed");
}

/* ---- Whole inputs ---- */

/* Directories do not count as keys, but the input must end somewhere. */
#define LINES_MAX 65536

gboolean cli_txn_admit(const GPtrArray *entries) {
  if (entries->len > LINES_MAX) {
    cli_refuse(CLI_CODE_TOO_LARGE, CLI_REASON_TRANSACTION_LIMIT,
               "txn: the input may have at most %u lines", LINES_MAX);
    return FALSE;
  }
  CliEntry *last = entries->pdata[entries->len - 1];
  if (last->type == CLI_ENTRY_SYMLINK)
    last->objection = "is a symbolic link, which only 'quorumfs import' takes";
  return last->type == CLI_ENTRY_DIRECTORY || cli_txn_check_limits(entries);
}

int cli_txn_submit(CliPath *top, const char *path, int top_mode, const GPtrArray *entries) {
  if (!cli_txn_check_limits(entries))
    return CLI_FAILED;
  if (!cli_check_names(entries, top->key))
    return CLI_USAGE;
  g_autoptr(GPtrArray) directories = g_ptr_array_new(), values = g_ptr_array_new();
  for (guint i = 0; i < entries->len; i++) {
    CliEntry *entry = entries->pdata[i];
    g_ptr_array_add(entry->type == CLI_ENTRY_DIRECTORY ? directories : values, entry);
  }
  if (values->len == 0) {
    cli_fail(CLI_CODE_USAGE, "txn: there is no step; see 'quorumfs txn --help'");
    return CLI_USAGE;
  }
  g_autoptr(CliTree) tree =
      directories->len > 0 || top_mode >= 0 ? cli_tree_new(top, top_mode, directories, TRUE) : NULL;
  int status = tree != NULL ? cli_tree_check(tree) : CLI_OK;
  gboolean has_created = FALSE;
  if (status == CLI_OK && tree != NULL && !cli_run.dry_run)
    status = cli_tree_create(tree, &has_created);
  if (status == CLI_OK)
    status = cli_txn_run(top, path, values);
  /* The keys are stored by now, so a failure must not claim otherwise. */
  return has_created && cli_tree_finish(tree) != CLI_OK && status == CLI_OK ? CLI_UNKNOWN : status;
}
