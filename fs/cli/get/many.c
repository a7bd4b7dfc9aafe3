/* many.c - resolves the paths and the WHEN of a dump. See many.h. */
#include "fs/cli/get/many.h"

#include "fs/cli/client/key.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/dump/dump.h"
#include "fs/cli/history/when/when.h"
#include "fs/util/shell.h"

#include <errno.h>
#include <string.h>

typedef struct {
  CliStore *store; /* That of the first path that could be resolved, or NULL. */
  CliDump dump;    /* All zero until there is a store. */
  gboolean is_present;
  char *sibling_key; /* The last path's key without its last name, or NULL. */
  gboolean has_failed;
} Paths;

static void paths_clear(Paths *paths) {
  cli_dump_clear(&paths->dump);
  cli_store_free(paths->store);
  g_free(paths->sibling_key);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Paths, paths_clear)

/* Returns the key of `path` if the last path, which is in the same directory, tells it, or else NULL.
 * Resolving a path costs far more than reading its key. */
static char *key_of_sibling(const Paths *paths, const char *path) {
  if (paths->sibling_key == NULL || paths->store->covers->len > 0)
    return NULL;
  const GPtrArray *given = paths->dump.given;
  const char *last = given->pdata[given->len - 1], *name = qfs_key_name(path);
  gboolean is_too_long;
  if (!qfs_keys_are_siblings(last, path) || !qfs_name_is_valid(name, &is_too_long))
    return NULL;
  g_autofree char *key = g_strconcat(paths->sibling_key, name, NULL);
  return cli_key_check_reserved(key, path, NULL) ? g_steal_pointer(&key) : NULL;
}

/* Notes the directory of `path` unless its last name was a link, "." or "..", or the mount point. */
static void note_sibling(Paths *paths, const char *path, const CliPath *found) {
  const char *name = qfs_key_name(found->key);
  const gboolean is_plain = found->links == 0 && (found->error == 0 || found->error == ENOENT);
  if (is_plain && *name != '\0' && strcmp(name, qfs_key_name(path)) == 0)
    paths->sibling_key = g_strndup(found->key, (gsize)(name - found->key));
}

/* Adds `path`, or reports why it cannot be read. Returns FALSE if it is in another store than the earlier ones. */
static gboolean add_path(Paths *paths, const char *path) {
  g_autofree char *known = key_of_sibling(paths, path);
  if (known != NULL)
    return cli_dump_add(&paths->dump, path, known, NULL);
  g_clear_pointer(&paths->sibling_key, g_free);
  g_autoptr(CliPath) found = cli_find(path, CLI_PATH_FOLLOW | CLI_PATH_KEEP_STORE_LINKS);
  if (found == NULL || cli_refuse_reserved(path, found->key)) {
    paths->has_failed = TRUE;
    return TRUE;
  }
  if (paths->store == NULL) {
    paths->store = g_steal_pointer(&found->store);
    cli_dump_init(&paths->dump, paths->store);
  } else if (strcmp(found->store->path, paths->store->path) != 0) {
    cli_fail(CLI_CODE_USAGE, "%s: not in the store at %s; one command can read only one mount",
             path, paths->store->path);
    return FALSE;
  }
  g_autofree char *key = g_strconcat(found->key, g_str_has_suffix(path, "/") ? "/" : "", NULL);
  if (cli_dump_add(&paths->dump, path, key, paths->is_present ? path : NULL))
    note_sibling(paths, path, found);
  else
    paths->has_failed = TRUE;
  return TRUE;
}

/* Sets the dump to the state that `when` means for all its paths, and opens that so that it does not expire.
 * Returns -1 after printing an error. */
static int open_state(CliDump *dump, const char *when) {
  g_autoptr(GString) operands =
      g_string_new(dump->options.is_recursive ? "--json --recursive" : "--json");
  g_autofree char **keys = g_new0(char *, dump->keys->len + 1);
  for (guint i = 0; i < dump->keys->len; i++) {
    g_autofree char *word = qfs_shell_path(dump->given->pdata[i]);
    g_string_append_printf(operands, " %s", word);
    keys[i] = dump->keys->pdata[i];
  }
  g_auto(CliHistory) history = {.command = "get", .keys = keys, .operands = operands->str};
  CliState state = {0};
  if (cli_history_find(&history, dump->store->path, 0) != CLI_OK)
    return -1;
  g_free(history.path);
  history.path = g_strdup(dump->is_single ? dump->given->pdata[0] : "one of the paths");
  if (cli_state_resolve(&history, when, CLI_SCOPE_TREE, &state) != CLI_OK)
    return -1;
  dump->options.snapshot = state.id;
  const int top = cli_state_open(&history, &state);
  if (top < 0)
    cli_history_fail(&history, when, errno);
  return top;
}

int cli_get_many(char **paths, gboolean is_recursive, const char *when) {
  g_auto(Paths) all = {.is_present = when == NULL || strcmp(when, "now") == 0};
  for (char **path = paths; *path != NULL; path++)
    if (!add_path(&all, *path))
      return GET_ERROR;
  if (all.store == NULL || all.dump.keys->len == 0)
    return GET_ERROR;
  all.dump.is_single = paths[1] == NULL;
  all.dump.options.is_recursive = is_recursive;
  g_auto(CliFd) state = when != NULL ? open_state(&all.dump, when) : -1;
  if (when != NULL && state < 0)
    return GET_ERROR;
  const int status = cli_dump_print(&all.dump);
  return all.has_failed ? GET_ERROR : status;
}
