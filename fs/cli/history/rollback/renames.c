/* renames.c - finds the files and directories that a rollback can rename. See renames.h. */
#include "fs/cli/history/rollback/renames.h"
#include "storage/os/process.h"

#include <string.h>
#include <unistd.h>

static gboolean restores_link(const QfsAction *action) {
  return action->old.ino != 0 && (action->old.is_linked || action->live.is_linked);
}

/* Maps the `old.ino` of each file to the action of an unchanged name, whose live file can stay. A live file
 * stands for at most one old file, and preferably for its own earlier version. */
static GHashTable *find_unchanged_names(const GPtrArray *actions) {
  GHashTable *unchanged = g_hash_table_new(g_int64_hash, g_int64_equal);
  g_autoptr(GHashTable) taken = g_hash_table_new(g_int64_hash, g_int64_equal);
  for (int accepts_copies = FALSE; accepts_copies <= TRUE; accepts_copies++)
    for (guint i = 0; i < actions->len; i++) {
      QfsAction *action = actions->pdata[i];
      if (action->kind == QFS_ACTION_KEEP && restores_link(action) &&
          (accepts_copies || action->old.file == action->live.file) &&
          !g_hash_table_contains(unchanged, &action->old.ino) &&
          g_hash_table_add(taken, &action->live.ino))
        g_hash_table_insert(unchanged, &action->old.ino, action);
    }
  /* A file may have changed between the comparisons of two of its names. */
  for (guint i = 0; i < actions->len; i++) {
    const QfsAction *action = actions->pdata[i],
                    *other = g_hash_table_lookup(unchanged, &action->old.ino);
    if (other != NULL && action->kind != QFS_ACTION_KEEP && action->live.ino == other->live.ino)
      g_hash_table_remove(unchanged, &action->old.ino);
  }
  return unchanged;
}

void qfs_rollback_plan_hard_links(const GPtrArray *actions) {
  g_autoptr(GHashTable) unchanged = find_unchanged_names(actions);
  for (guint i = 0; i < actions->len; i++) {
    QfsAction *action = actions->pdata[i],
              *source = g_hash_table_lookup(unchanged, &action->old.ino);
    if (!restores_link(action) || (source != NULL && source->live.ino == action->live.ino))
      continue;
    action->link_source = source;
    if (action->kind == QFS_ACTION_KEEP)
      action->kind = QFS_ACTION_CHANGE;
  }
}

void qfs_rollback_find_renames(const GPtrArray *actions) {
  g_autoptr(GHashTable) wanted = g_hash_table_new(g_int64_hash, g_int64_equal);
  for (guint i = actions->len; i-- > 0;) {
    QfsAction *action = actions->pdata[i];
    if ((action->kind == QFS_ACTION_ADD || action->kind == QFS_ACTION_CHANGE) && !action->reuses &&
        action->old.file != 0 && action->old.file != action->live.file)
      g_hash_table_replace(wanted, &action->old.file, action);
  }
  for (guint i = 0; i < actions->len; i++) {
    QfsAction *action = actions->pdata[i],
              *rename_out = g_hash_table_lookup(wanted, &action->live.file);
    if ((action->kind == QFS_ACTION_REMOVE || action->kind == QFS_ACTION_CHANGE) &&
        !action->reuses && rename_out != NULL && rename_out->is_directory == action->is_directory)
      action->rename_out = rename_out;
  }
}

/* Returns TRUE if renaming the directory that `removal` removes takes none of its files to a path
 * where it neither was nor belongs. */
static gboolean moves_as_a_whole(const QfsRollback *rollback, const QfsAction *removal) {
  const QfsAction *addition = removal->rename_out;
  for (guint i = removal->next_entry; i < removal->index; i++) {
    const QfsAction *action = rollback->actions->pdata[i];
    g_autofree char *key = g_strconcat(addition->key, action->key + strlen(removal->key), NULL);
    if (action->rename_out == NULL || g_str_equal(action->rename_out->key, key))
      continue;
    g_auto(CliFile) old = qfs_rollback_find_old(rollback, key); /* It may be another link. */
    if (cli_file_identity(&old).file != action->live.file)
      return FALSE;
  }
  return removal->contested == 0 && addition->contested == 0;
}

/* A file is renamed by its name, so a user who may change its directory can slip in another one. Returns
 * TRUE if every such user may also change the directory of `destination`. */
static gboolean may_move(const QfsRollback *rollback, const QfsAction *rename_source,
                         const QfsAction *destination) {
  g_autofree char *source = g_path_get_dirname(rename_source->live_key),
                  *origin = g_path_get_dirname(rename_source->key),
                  *target = g_path_get_dirname(destination->key);
  if (strcmp(origin, target) == 0)
    return TRUE;
  g_auto(CliFile) from = cli_file_find(rollback->live, source),
                  to = qfs_rollback_find_old(rollback, target);
  const uid_t owner = from.st.st_uid;
  return from.error == 0 && to.error == 0 &&
         (owner == 0 || qfs_is_same_user(owner, geteuid()) ||
          qfs_is_same_user(owner, to.st.st_uid)) &&
         ((from.st.st_mode & (S_IWGRP | S_IWOTH)) == 0 || qfs_directory_grants_no_more(&from, &to));
}

gboolean qfs_rollback_find_renamed_directories(const QfsRollback *rollback, GHashTable *renamed,
                                               GHashTable *vacated) {
  const GPtrArray *actions = rollback->actions;
  for (guint i = actions->len; i-- > 0;) {
    const QfsAction *action = actions->pdata[i];
    if (!action->is_directory || action->rename_out == NULL ||
        g_hash_table_contains(renamed, action->rename_out->key) ||
        !moves_as_a_whole(rollback, action) || !may_move(rollback, action, action->rename_out))
      continue;
    g_hash_table_insert(renamed, g_strdup(action->rename_out->key), g_strdup(action->key));
    g_hash_table_add(vacated, g_strdup(action->key));
    i = action->next_entry;
  }
  return g_hash_table_size(renamed) > 0;
}

/* The actions at the names of one file, in the order of their paths. Most files have one name. */
typedef struct {
  GPtrArray *missing; /* Only the old tree has the file there. */
  GPtrArray *surplus; /* Only the live tree has it there. */
  GPtrArray *common;
} Names;

static void names_free(gpointer data) {
  Names *names = data;
  g_ptr_array_unref(names->missing);
  g_ptr_array_unref(names->surplus);
  g_ptr_array_unref(names->common);
  g_free(names);
}

/* Returns TRUE if the file can return to all its missing names from the first of its surplus names. */
static gboolean may_rename(const QfsRollback *rollback, const Names *names, gboolean *out_as_is) {
  const QfsAction *to = names->missing->pdata[0], *from = names->surplus->pdata[0];
  g_auto(CliFile) old = qfs_rollback_find_old(rollback, to->key),
                  live = cli_file_find(rollback->live, from->live_key);
  *out_as_is = !qfs_rollback_may_reuse(&old, &live);
  /* A new link outside the tree would keep the file accessible after it has returned. */
  if (old.error != 0 || live.error != 0 || !qfs_same_time(live.st.st_ctim, from->live.ctime) ||
      names->missing->len > names->surplus->len ||
      live.st.st_nlink + names->missing->len > old.st.st_nlink + names->surplus->len ||
      cli_file_compare(&old, &live) > (*out_as_is ? QFS_NOTHING_DIFFERS : QFS_ATTRIBUTES_DIFFER))
    return FALSE;
  for (guint i = 0; i < names->common->len; i++)
    if (((QfsAction *)names->common->pdata[i])->leader != NULL)
      return FALSE;
  for (guint i = 0; i < names->surplus->len; i++) {
    from = names->surplus->pdata[i];
    to = i < names->missing->len ? names->missing->pdata[i] : NULL;
    /* A contested file may be parked outside its directory, for which its mode must be narrowed. */
    if (from->rename_out == NULL || from->leader != NULL || (*out_as_is && from->contested != 0) ||
        (to != NULL && (to->reuses || to->leader != NULL || !may_move(rollback, from, to))))
      return FALSE;
  }
  return TRUE;
}

static void rename_file(const Names *names, gboolean as_is) {
  for (guint i = 0; i < names->missing->len; i++) {
    QfsAction *to = names->missing->pdata[i], *from = names->surplus->pdata[i];
    to->kind = QFS_ACTION_RENAME;
    to->reuses = TRUE;
    to->link_source = NULL;
    to->moves_as_is = as_is;
    to->from = g_strdup(from->key);
    to->rename_source = from;
    from->rename_out = to;
    if (from->kind == QFS_ACTION_REMOVE)
      from->kind = QFS_ACTION_KEEP;
  }
  for (guint i = 0; i < names->common->len; i++) {
    QfsAction *action = names->common->pdata[i];
    action->kind = QFS_ACTION_KEEP;
    action->rename_out = action->link_source = NULL;
  }
}

void qfs_rollback_plan_renames(const QfsRollback *rollback) {
  const GPtrArray *actions = rollback->actions;
  g_autoptr(GHashTable) files = g_hash_table_new(g_int64_hash, g_int64_equal);
  g_autoptr(GPtrArray) all = g_ptr_array_new_with_free_func(names_free);
  for (guint i = 0; i < actions->len; i++) {
    QfsAction *action = actions->pdata[i];
    if (action->is_directory)
      action->rename_out = NULL;
    if (action->rename_out == NULL || g_hash_table_contains(files, &action->live.file))
      continue;
    const Names names = {g_ptr_array_new(), g_ptr_array_new(), g_ptr_array_new()};
    g_ptr_array_add(all, g_memdup2(&names, sizeof names));
    g_hash_table_insert(files, &action->live.file, all->pdata[all->len - 1]);
  }
  for (guint i = 0; i < actions->len; i++) {
    QfsAction *action = actions->pdata[i];
    const Names *old = g_hash_table_lookup(files, &action->old.file),
                *live = g_hash_table_lookup(files, &action->live.file);
    if (old != NULL)
      g_ptr_array_add(old == live ? old->common : old->missing, action);
    if (live != NULL && live != old)
      g_ptr_array_add(live->surplus, action);
  }
  for (guint i = 0; i < all->len; i++) {
    const Names *names = all->pdata[i];
    gboolean as_is;
    if (names->surplus->len > 0 && may_rename(rollback, names, &as_is))
      rename_file(names, as_is);
  }
  /* Only a regular file has data to wait for, and a mode that protects it while it is parked. */
  for (guint i = 0; i < actions->len; i++) {
    QfsAction *action = actions->pdata[i];
    if (action->rename_out != NULL && action->rename_out->rename_source != action &&
        !S_ISREG(action->live.type))
      action->rename_out = NULL;
  }
}
