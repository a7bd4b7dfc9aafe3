/* find.c - see find.h. */
#include "fs/cli/common/find.h"

#include "fs/cli/client/key.h"
#include "fs/cli/client/probe.h"
#include "fs/cli/common/error.h"

CliPath *cli_resolve(const char *path, CliPathFlags flags) {
  g_autoptr(GError) error = NULL;
  CliPath *resolved = cli_path_resolve(path, flags, &error);
  if (resolved == NULL)
    cli_report(error);
  return resolved;
}

gboolean cli_check_links(const char *path) {
  g_autoptr(CliPath) resolved = cli_resolve(path, CLI_PATH_FOLLOW | CLI_PATH_CHANGES);
  return resolved != NULL;
}

CliPath *cli_find(const char *path, CliPathFlags flags) {
  g_autoptr(GError) error = NULL;
  CliPath *found = cli_path_find(path, flags, &error);
  if (found == NULL)
    cli_report(error);
  return found;
}

CliPath *cli_find_key(const char *path, CliPathFlags flags) {
  g_autoptr(CliPath) found = cli_find(path, flags);
  if (found == NULL || *found->key != '\0')
    return g_steal_pointer(&found);
  cli_refuse(CLI_CODE_NOT_A_KEY, CLI_REASON_WRONG_TYPE, "%s: this is the mount point, not a key",
             path);
  return NULL;
}

CliPath *cli_find_top(const char *path) {
  g_autoptr(CliPath) top = cli_find(path, CLI_PATH_CHANGES | CLI_PATH_FOLLOW);
  g_autoptr(GError) error = NULL;
  if (top == NULL || cli_key_check(top->store, top, path, CLI_USE_CHANGE_BELOW, &error))
    return g_steal_pointer(&top);
  cli_report(error);
  return NULL;
}

gboolean cli_refuse_reserved(const char *path, const char *key) {
  g_autoptr(GError) error = NULL;
  if (cli_key_check_reserved(key, path, &error))
    return FALSE;
  cli_report(error);
  return TRUE;
}

gboolean cli_check_responsive(const char *command, const char *path) {
  g_autoptr(GError) error = NULL;
  if (cli_probe_check_responsive(path, &error))
    return TRUE;
  g_prefix_error(&error, "%s: ", command);
  cli_report(error);
  return FALSE;
}
