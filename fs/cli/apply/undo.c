/* undo.c - finds the command that undoes `apply`. */
#include "fs/cli/apply/apply_private.h"
#include "fs/cli/client/info.h"
#include "fs/cli/client/states.h"
#include "fs/util/shell.h"

#include <string.h>

#define DEFAULT_COMPACT "5m"

/* Returns a word for `text` that every shell knows. That cannot end in a newline, so `ending` replaces one. */
static char *quote(const char *text, const char *ending) {
  if (!g_str_has_suffix(text, "\n"))
    return qfs_shell_portable_word(text);
  g_autofree char *start = g_strndup(text, strlen(text) - 1),
                  *equivalent = g_strconcat(start, ending, NULL);
  return qfs_shell_portable_word(equivalent);
}

static char *quote_directory(const char *path) {
  g_autofree char *operand = g_strconcat(*path == '-' ? "./" : "", path, NULL);
  return quote(operand, "\n/");
}

char *apply_operands(const ApplyOptions *options, const char *from, gboolean forces) {
  GString *text = g_string_new(NULL);
  if (from != NULL) {
    g_autofree char *word = quote_directory(from);
    g_string_append_printf(text, "--from %s ", word);
  }
  for (char **pattern = options->excluded; pattern != NULL && *pattern != NULL; pattern++) {
    g_autofree char *word = quote(*pattern, "[\n]");
    g_string_append_printf(text, "--exclude %s ", word);
  }
  if (options->publishes)
    g_string_append(text, "--publish ");
  if (options->copies_modes)
    g_string_append(text, "--perms ");
  if (forces)
    g_string_append(text, "--force ");
  g_autofree char *path = quote_directory(options->path);
  return g_string_free(g_string_append(text, path), FALSE);
}

/* Returns FALSE if `apply` would refuse the old target as its source. */
static gboolean can_be_source(const CliListing *stored) {
  gboolean has_files = FALSE;
  for (guint i = 1; i < stored->files->len; i++) {
    const CliListed *file = stored->files->pdata[i];
    const mode_t mode = file->access.mode;
    if (file->is_excluded || file->expires)
      continue;
    if (!S_ISREG(mode) && !S_ISDIR(mode) && !S_ISLNK(mode))
      return FALSE;
    has_files = TRUE;
  }
  return has_files;
}

/* Returns TRUE if a directory gets its first keys, which it would lose again. */
static gboolean undo_needs_force(const Apply *apply) {
  for (guint i = 0; i < apply->stored->files->len; i++) {
    const CliListed *stored = apply->stored->files->pdata[i],
                    *wanted = cli_listing_find(apply->wanted, stored->key);
    if (S_ISDIR(stored->access.mode) && !stored->has_keys && wanted != NULL && wanted->has_keys)
      return TRUE;
  }
  return apply_has_only_placeholders(apply->stored);
}

/* Returns for how long the store keeps every state. */
static char *describe_limit(const CliStore *store) {
  g_autoptr(CliStoreInfo) info = cli_info_read(store, NULL);
  if (info == NULL)
    return g_strdup("");
  if (!info->is_multihost && info->history.history_s >= QFS_UNTHINNED_S)
    return g_strdup(" within about ten minutes");
  if (!info->is_multihost)
    return g_strdup_printf(" within about %us", info->history.history_s);
  g_autofree char *compact = qfs_settings_text(&info->settings, QFS_SETTING_COMPACT);
  if (strcmp(compact, "0") == 0)
    return g_strdup(" until etcd compacts its history");
  return g_strconcat(" within about ",
                     strcmp(compact, DEFAULT_COMPACT) == 0 ? "five minutes" : compact, NULL);
}

ApplyUndo apply_prepare_undo(const Apply *apply) {
  const CliStore *store = apply->top->store;
  ApplyUndo undo = {0};
  /* That fails for other users, and if the store keeps no history. */
  if (can_be_source(apply->stored))
    undo.at = cli_states_resolve(store, "-0s", NULL);
  if (undo.at == NULL)
    return undo;
  ApplyOptions options = apply->options;
  /* The command may be run elsewhere, or after a link has changed. */
  options.path = apply->top->absolute;
  options.publishes = FALSE;
  g_autofree char *at = qfs_shell_word(undo.at),
                  *operands = apply_operands(&options, NULL, undo_needs_force(apply));
  undo.command = g_strdup_printf("quorumfs apply --at %s %s", at, operands);
  undo.limit = describe_limit(store);
  return undo;
}

void apply_undo_clear(ApplyUndo *undo) {
  g_free(undo->at);
  g_free(undo->command);
  g_free(undo->limit);
}
