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

#include "cluster/request.h"
#include "fs/cli/client/change.h"
#include "fs/cli/client/own_locks.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/link_condition.h"
#include "fs/cli/common/output.h"
#include "fs/cli/tree/tree.h"
#include "storage/record/hash.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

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
  CliBatchFlags flags;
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

/* Returns TRUE if the steps are only tested, for a dry run or to find the other checks that fail. */
static gboolean is_rehearsal(const Attempt *attempt) {
  gboolean has_failed = FALSE;
  for (guint i = 0; i < attempt->n_keys; i++)
    has_failed |= is_doomed(&attempt->keys[i]);
  return has_failed || cli_run.dry_run;
}

/* ---- Limits ---- */

static gboolean exceeds(const char *limit) {
  cli_refuse(
      CLI_CODE_TOO_LARGE, CLI_REASON_TRANSACTION_LIMIT,
      "txn: a transaction takes at most %s; 'quorumfs import' takes more, but not atomically",
      limit);
  return FALSE;
}

gboolean cli_txn_check_limits(const GPtrArray *entries) {
  gsize keys = 0, bytes = 0;
  for (guint i = 0; i < entries->len; i++) {
    const CliEntry *entry = entries->pdata[i];
    const gsize len = entry->value.size;
    if (len > QFS_INLINE_MAX) {
      cli_refuse(CLI_CODE_TOO_LARGE, CLI_REASON_TRANSACTION_LIMIT,
                 "txn: the value of '%s' exceeds the limit of 64 KiB; put it under a new name, and "
                 "switch a small key to that name",
                 entry->key);
      return FALSE;
    }
    keys += entry->type != CLI_ENTRY_DIRECTORY;
    bytes += len;
  }
  if (keys > QFS_BATCH_KEYS_MAX)
    return exceeds(G_STRINGIFY(QFS_BATCH_KEYS_MAX) " keys");
  return bytes <= QFS_BATCH_BYTES_MAX || exceeds("512 KiB of values");
}

static gboolean check_directories(const Attempt *attempt) {
  g_autoptr(GHashTable) directories =
      g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  for (guint i = 0; i < attempt->n_keys; i++)
    if (attempt->keys[i].found != NULL && attempt->keys[i].found->error == ENOENT)
      g_hash_table_add(directories, g_path_get_dirname(attempt->keys[i].name));
  return g_hash_table_size(directories) <= QFS_BATCH_DIRECTORIES_MAX ||
         exceeds(G_STRINGIFY(QFS_BATCH_DIRECTORIES_MAX) " directories with absent keys");
}

/* ---- Resolving the keys ---- */

/* Binds the key only to the top directory. Returns AGAIN for anything unusual. */
static int resolve_quickly(const Attempt *attempt, Key *key) {
  const CliPath *top = attempt->top;
  if (top->error != 0 || cli_may_inherit_file(key->entry->key))
    return AGAIN;
  key->name = g_strconcat(top->key, *top->key != '\0' ? "/" : "", key->entry->key, NULL);
  key->anchor = cli_anchor_above(top->key, top->st.stx_ino);
  key->anchor.depth += *top->key != '\0';
  const gboolean is_unusual = g_str_has_prefix(key->name, ".quorumfs") ||
                              cli_key_is_too_long(key->name) ||
                              cli_store_cover(attempt->top->store, key->name) != NULL;
  return is_unusual ? AGAIN : CLI_OK;
}

static int resolve(const Attempt *attempt, Key *key) {
  const CliStore *store = attempt->top->store;
  const gboolean follows = key->entry->action.kind != QFS_KEY_DELETE;
  g_autofree char *path = g_build_filename(attempt->path, key->entry->key, NULL);
  CliPath *found = key->found =
      cli_find_in(store, path, CLI_PATH_CHANGES | (follows ? CLI_PATH_FOLLOW : 0));
  if (found == NULL)
    return CLI_FAILED;
  if (found->error == 0 && S_ISDIR(found->st.stx_mode))
    return cli_fail_errno(path, EISDIR, NULL);
  /* The daemon can replace or delete a file whose record is unreadable. */
  if (found->error != 0 && found->error != ENOENT &&
      (found->error != EIO || strchr(found->rest, '/') != NULL))
    return cli_rpc_failed_in_store(store, path, found->error);
  if (cli_refuse_reserved(path, found->key) ||
      (key->entry->action.kind != QFS_KEY_REQUIRE && cli_refuse_covered(store, found->key)))
    return CLI_FAILED;
  if (cli_key_is_too_long(found->key))
    return cli_fail_errno(path, ENAMETOOLONG, NULL);
  if (key->entry->action.kind == QFS_KEY_PUT && found->error == 0 &&
      cli_refuse_own_lock(path, &found->st))
    return CLI_FAILED;
  /* The daemon would otherwise have to keep the old file for this process. */
  if (found->file >= 0)
    close(g_steal_fd(&found->file));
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
      return cli_rpc_failed_in_store(attempt->top->store, key->found->absolute, error);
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
  if (key->first_name !=
      NULL) { /* A change is never carried out here, but it tests the permission. */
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

/* Returns AGAIN if only a missing name has appeared. With --quiet, a conflict shows only in the exit
 * status, as for `put`. */
static int report_conflicts(const Attempt *attempt) {
  int status = AGAIN;
  for (guint i = 0; i < attempt->n_keys; i++) {
    const Key *key = &attempt->keys[i];
    const QfsKeyAction *action = &key->entry->action;
    const guint64 stored = key->first_name == NULL ? key->step->timestamp : 0;
    const gboolean has_met = key->first_name == NULL && key->step->outcome != QFS_STEP_APPLIED,
                   fails = (has_met || is_doomed(key)) && action->has_condition &&
                           action->if_timestamp != stored,
                   loses = has_met && !fails && action->has_timestamp;
    if (!fails && !loses)
      continue;
    status = CLI_CONFLICT;
    g_autofree char *timestamp = g_strdup_printf("%" G_GUINT64_FORMAT, stored);
    if (!cli_run.quiet)
      cli_fail_conflict(key->entry->key, timestamp, "txn: %s: %s%s", key->entry->key,
                        loses
                            ? "the given timestamp does not exceed that of the key or its deletion"
                        : stored == 0 ? "the check fails: the key does not exist"
                                      : "the check fails: the current timestamp is ",
                        loses || stored == 0 ? "" : timestamp);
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

static int send_steps(Attempt *attempt) {
  const CliStore *store = attempt->top->store;
  gboolean has_failed = FALSE;
  for (guint i = 0; i < attempt->n_keys; i++)
    has_failed |= is_doomed(&attempt->keys[i]);
  CliRefusal refusal;
  const int status =
      cli_batch_send(store, attempt->path, attempt->steps, attempt->n_steps,
                     is_rehearsal(attempt) ? CLI_BATCH_DRY_RUN : attempt->flags, &refusal);
  if (status == CLI_CONFLICT && refuse_link_conditions(attempt))
    return CLI_FAILED;
  if (status == CLI_CONFLICT || (status == CLI_OK && has_failed))
    return report_conflicts(attempt);
  if (refusal.error == EISDIR || refusal.error == ENOENT || refusal.error == ESTALE ||
      (attempt->is_quick &&
       (refusal.error == EINVAL || refusal.error == EFBIG || refusal.error == ENOTDIR)))
    return AGAIN;
  if (refusal.error != 0)
    return cli_batch_report(store, attempt->path, &refusal);
  return status == CLI_OK ? print_applied(attempt) : status;
}

static int try_once(const CliPath *top, const char *path, const GPtrArray *entries,
                    gboolean is_quick, CliBatchFlags flags) {
  g_auto(Attempt) attempt = {.top = top, .path = path, .is_quick = is_quick, .flags = flags};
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
  for (guint i = 0; status == CLI_OK && i < 2 * attempt.n_keys; i++)
    if ((attempt.keys[i % attempt.n_keys].first_name == NULL) == (i < attempt.n_keys))
      status = add_step(&attempt, &attempt.keys[i % attempt.n_keys]);
  if (status == CLI_OK && !check_directories(&attempt))
    status = CLI_FAILED;
  if (status == CLI_OK && !is_rehearsal(&attempt))
    status = make_parents(&attempt);
  return status == CLI_OK ? send_steps(&attempt) : status;
}

int cli_txn_run_joined(const CliPath *top, const char *path, const GPtrArray *entries) {
  return try_once(top, path, entries, TRUE, CLI_BATCH_DIVISIBLE);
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
