/* names.c - finds the keys of `txn` and `import` that cannot be files. */
#include "fs/cli/input/entry.h"

#include "fs/cli/client/key.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "storage/record/hash.h"
#include "storage/record/record.h"

#include <string.h>

/* Orders keys so that everything below a directory directly follows it. */
static int compare_keys(const char *a, const char *b) {
  while (*a == *b && *a != '\0')
    a++, b++;
  const int x = *a == '/'    ? 1
                : *a == '\0' ? 0
                             : (guchar)*a + 1,
            y = *b == '/'    ? 1
                : *b == '\0' ? 0
                             : (guchar)*b + 1;
  return x - y;
}

static gint by_key(gconstpointer a, gconstpointer b) {
  return compare_keys((*(CliEntry *const *)a)->key, (*(CliEntry *const *)b)->key);
}

/* Returns what is wrong with the entry on its own, or NULL. */
static const char *find_fault(const CliEntry *entry, const char *top) {
  const char *key = entry->key;
  if (entry->is_folder)
    return "is a folder with a value, which a directory cannot hold; see 'quorumfs import --index'";
  if (*key == '\0' || *key == '/')
    return *key == '/' ? "begins with '/', but keys are relative to the directory" : "is empty";
  if (g_str_has_suffix(key, "/"))
    return "ends in '/'";
  g_auto(GStrv) names = g_strsplit(key, "/", -1);
  for (char **name = names; *name != NULL; name++)
    if (**name == '\0' || strcmp(*name, ".") == 0 || strcmp(*name, "..") == 0)
      return **name == '\0' ? "contains '//'" : "contains the name '.' or '..'";
  if (*top == '\0' && g_strcmp0(names[0], ".quorumfs") == 0)
    return "uses the reserved name .quorumfs";
  g_autofree char *path = g_build_filename(top, key, NULL);
  if (cli_key_is_too_long(path))
    return "is too long: a name may have " G_STRINGIFY(
        QFS_NAME_MAX) " bytes, and a path " G_STRINGIFY(QFS_PATH_MAX);
  gsize len = 0;
  const char *target =
      entry->type == CLI_ENTRY_SYMLINK ? g_bytes_get_data(entry->value.bytes, &len) : NULL;
  if (entry->type == CLI_ENTRY_SYMLINK &&
      (len == 0 || len > QFS_PATH_MAX || memchr(target, '\0', len) != NULL))
    return "is a link whose target is empty, too long or contains a NUL byte";
  return NULL;
}

/* Returns what is wrong with sorted[i] beside the other entries, or NULL. */
static const char *find_clash(const GPtrArray *sorted, guint i) {
  const CliEntry *entry = sorted->pdata[i];
  const gsize len = strlen(entry->key);
  const gboolean is_directory = entry->type == CLI_ENTRY_DIRECTORY;
  for (guint k = i + 1; k < sorted->len; k++) {
    const CliEntry *next = sorted->pdata[k];
    if (strncmp(next->key, entry->key, len) != 0 ||
        (next->key[len] != '/' && next->key[len] != '\0'))
      break;
    if (next->key[len] == '\0')
      return is_directory != (next->type == CLI_ENTRY_DIRECTORY) ? "is both a file and a directory"
             : !is_directory || next->action.mode != entry->action.mode ? "occurs more than once"
                                                                        : NULL;
    if (is_directory)
      break;
    if (next->action.kind == QFS_KEY_PUT)
      return "is both a file and the directory of other keys; see 'quorumfs import --index'";
  }
  return NULL;
}

void cli_index_names(const GPtrArray *entries, const char *name) {
  g_autoptr(GHashTable) directories =
      g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  for (guint i = 0; i < entries->len; i++) {
    const CliEntry *entry = entries->pdata[i];
    const gsize len = entry->action.kind == QFS_KEY_PUT ? strnlen(entry->key, QFS_PATH_MAX) : 0;
    for (gsize end = 1; end <= len; end++)
      if (entry->key[end] == '/' || (end == len && entry->type == CLI_ENTRY_DIRECTORY))
        g_hash_table_add(directories, g_strndup(entry->key, end));
  }
  for (guint i = 0; i < entries->len; i++) {
    CliEntry *entry = entries->pdata[i];
    if (entry->type != CLI_ENTRY_VALUE || entry->action.kind != QFS_KEY_PUT ||
        entry->whole_key != NULL ||
        !(entry->is_folder || g_hash_table_contains(directories, entry->key)))
      continue;
    g_autofree char *key = entry->key;
    entry->key = g_build_filename(key, name, NULL);
    entry->is_folder = FALSE;
  }
}

static gboolean admit(const CliEntry *entry, const char *fault) {
  if (fault != NULL)
    cli_refuse(CLI_CODE_NOT_A_KEY, CLI_REASON_INVALID_KEY, "%s: the key '%s' %s", cli_run.command,
               entry->key, fault);
  return fault == NULL;
}

gboolean cli_check_name(const CliEntry *entry, const char *top) {
  return admit(entry, entry->objection != NULL ? entry->objection : find_fault(entry, top));
}

gboolean cli_check_names(const GPtrArray *entries, const char *top) {
  g_autoptr(GPtrArray) sorted = g_ptr_array_sized_new(entries->len);
  g_ptr_array_extend(sorted, (GPtrArray *)entries, NULL, NULL);
  g_ptr_array_sort(sorted, by_key);
  gboolean are_fine = TRUE;
  for (guint i = 0; i < sorted->len; i++) {
    const CliEntry *entry = sorted->pdata[i];
    are_fine &= cli_check_name(entry, top) && admit(entry, find_clash(sorted, i));
  }
  return are_fine;
}
