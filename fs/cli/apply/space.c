/* space.c - rehearses the setting `size`, and says how to make room.
 *
 * Removals come last, so a plan can exceed the limit on its way although its result would fit.
 */
#include "fs/cli/apply/apply_private.h"
#include "fs/cli/client/info.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/tree/writer.h"
#include "fs/util/shell.h"

#define NAMED_KEYS_MAX 8
#define KIB 1024

/* Returns the bytes that the entry adds to the store's values, which may be negative. */
static gint64 growth_of(const Apply *apply, const CliEntry *entry) {
  const CliListed *stored = entry->replaces ? NULL : cli_listing_find(apply->stored, entry->key);
  const gint64 old_size = stored != NULL && S_ISREG(stored->access.mode) ? (gint64)stored->size : 0;
  const gboolean has_value = entry->type == CLI_ENTRY_VALUE && entry->action.kind == QFS_KEY_PUT;
  return (has_value ? (gint64)entry->value.size : 0) - old_size;
}

typedef struct {
  gint64 excess; /* The most bytes by which a transaction would exceed the room, or 0. */
  guint end;     /* The index in Apply.entries after the last transaction that would. */
} Shortage;

/* The store refuses only a transaction that adds bytes. */
static Shortage find_shortage(const Apply *apply, gint64 room) {
  Shortage shortage = {0};
  for (guint i = 0; i < apply->obstacles->len; i++)
    room -= growth_of(apply, apply->obstacles->pdata[i]);
  CliEntry *const *entries = (CliEntry **)apply->entries->pdata;
  for (guint at = 0; at < apply->entries->len;) {
    QfsBatchExcess limit;
    const guint n = cli_writer_fit(entries + at, apply->entries->len - at, &limit);
    gint64 growth = 0;
    for (const guint end = at + MAX(n, 1); at < end; at++)
      growth += growth_of(apply, entries[at]);
    room -= growth;
    if (growth > 0 && room < 0)
      shortage = (Shortage){MAX(shortage.excess, -room), at};
  }
  return shortage;
}

static gint by_falling_size(gconstpointer a, gconstpointer b) {
  const CliListed *x = *(CliListed *const *)a, *y = *(CliListed *const *)b;
  return (x->size < y->size) - (x->size > y->size);
}

/* Returns the clause that advises removing the largest keys early, or "" if a few of them are not enough. */
static char *advise_removal(const Apply *apply, Shortage shortage) {
  g_autoptr(GPtrArray) files = g_ptr_array_new();
  for (guint i = shortage.end; i < apply->entries->len; i++) {
    const CliEntry *entry = apply->entries->pdata[i];
    CliListed *stored = cli_listing_find(apply->stored, entry->key);
    if (entry->action.kind == QFS_KEY_DELETE && S_ISREG(stored->access.mode) && !stored->has_links)
      g_ptr_array_add(files, stored);
  }
  g_ptr_array_sort(files, by_falling_size);
  g_autoptr(GString) text = g_string_new("; or first remove keys that would go last: rm");
  for (guint i = 0; i < MIN(files->len, NAMED_KEYS_MAX); i++) {
    const CliListed *file = files->pdata[i];
    g_autofree char *path = g_build_filename(apply->options.path, file->key, NULL),
                    *word = qfs_shell_path(path);
    g_string_append_printf(text, " %s", word);
    shortage.excess -= (gint64)file->size;
    if (shortage.excess <= 0)
      return g_strdup(text->str);
  }
  return g_strdup("");
}

gboolean apply_check_size(const Apply *apply) {
  const CliStore *store = apply->top->store;
  g_autoptr(CliStoreInfo) info = cli_info_read(store, NULL);
  if (info == NULL || info->is_multihost || info->embedded.size_max == 0)
    return TRUE;
  const gint64 limit = (gint64)info->embedded.size_max;
  const Shortage shortage = find_shortage(apply, limit - (gint64)info->embedded.value_bytes);
  if (shortage.excess == 0)
    return TRUE;
  /* The extra KiB is for extended attributes, which count too. */
  const gint64 enough_kib = (limit + shortage.excess) / KIB + 2;
  g_autofree char *excess = cli_size_text(shortage.excess), *mount = qfs_shell_path(store->path),
                  *removal = advise_removal(apply, shortage);
  cli_fail(CLI_CODE_NO_SPACE,
           "apply: nothing was changed, because the store would exceed the setting size by %s; "
           "raise the limit: quorumfs config %s size=%" G_GINT64_FORMAT "K%s",
           excess, mount, enough_kib, removal);
  return FALSE;
}

void apply_advise_on_space(const Apply *apply) {
  /* The free space is unknown, so the keys must make up for all that is added. */
  const Shortage shortage = find_shortage(apply, 0);
  g_autofree char *removal = shortage.excess > 0 ? advise_removal(apply, shortage) : g_strdup("");
  if (*removal != '\0')
    cli_fail(CLI_CODE_NO_SPACE, "apply: the old keys still take space; make more room%s", removal);
}
