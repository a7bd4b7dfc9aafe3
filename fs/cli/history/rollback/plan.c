/* plan.c - finds the actions of a rollback. See rollback.h.
 *
 * The trees are first compared path by path. A file is recognized in both by its identity, so a
 * missing file whose namesake lies elsewhere is renamed. If that holds for a directory, and all that
 * is in it moves along with it, the trees are compared once more as if it were back in place.
 */
#include "fs/cli/history/common/diff.h"
#include "fs/cli/history/rollback/renames.h"
#include "fs/cli/history/rollback/rollback.h"
#include "storage/os/process.h"
#include "storage/record/acl.h"
#include "storage/record/hash.h"

#include <linux/limits.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#define SMALL_TREE_NAMES 32
#define LARGE_TREE_NAMES 256

typedef struct {
  guint listed;        /* The number of names that have been listed. */
  gboolean is_decided; /* The daemon is not asked again. */
  QfsTouched *touched; /* NULL if all names are compared. */
} Shortcut;

typedef struct {
  QfsRollback *rollback;
  const char *top;     /* The path to roll back. */
  GHashTable *renamed; /* Maps the path of each directory that is renamed to its present path. */
  GHashTable *vacated; /* The set of those present paths. */
  /* The identities of the files that cannot return to their old paths, because the plan leaves those
   * paths alone. If such a file now has another name, it must stay there, or it would be lost. */
  GHashTable *stranded;
  GHashTable *links; /* Maps a QfsRestoreNode.link to a GPtrArray of one action for each version. */
  Shortcut *shortcut;
} Planner;

/* One path in the two trees. */
typedef struct {
  const char *key, *live_key;
  CliFile old, live;
  char **rest; /* The names from here to the path that is rolled back; NULL-terminated. */
  QfsAction *parent, *entry, *blocker;
  gsize contested;
  gboolean is_exposed; /* The result of qfs_directory_exposes for the parent. */
  /* qfs_directory_was_opened holds for a directory above, and none below that hides this path. */
  gboolean is_opened;
  uid_t insider;   /* The old owner of all those directories, or 0 if they had several. */
  GTree *siblings; /* The names in the parent in either tree, or NULL if they were not listed. */
} Place;

static const CliFile absent = {.fd = -1, .error = ENOENT};

static gboolean is_directory(const CliFile *version) {
  return version->error == 0 && S_ISDIR(version->st.st_mode);
}

static void action_free(gpointer data) {
  QfsAction *action = data;
  g_free(action->key);
  g_free(action->live_key);
  g_free(action->from);
  g_free(action->database);
  g_clear_pointer(&action->held, g_ptr_array_unref);
  g_free(action);
}

static QfsActionFile remember(const CliFile *version) {
  const struct stat *st = &version->st;
  if (version->error != 0)
    return (QfsActionFile){0};
  return (QfsActionFile){
      .ino = st->st_ino,
      .uid = st->st_uid,
      .file = cli_file_identity(version).file,
      .bytes = S_ISREG(st->st_mode) ? (guint64)MIN(st->st_size, st->st_blocks * 512) : 0,
      .ctime = st->st_ctim,
      .type = st->st_mode & S_IFMT,
      .links = st->st_nlink,
      .is_linked = !S_ISDIR(st->st_mode) && st->st_nlink > 1};
}

static QfsAction *add_action(const Planner *planner, QfsActionKind kind, const Place *place) {
  QfsAction *action = qfs_rollback_add_action(planner->rollback, kind, place->key, place->live_key);
  action->is_directory = is_directory(&place->old) || is_directory(&place->live);
  action->contested = place->contested;
  action->parent = place->parent;
  action->entry = place->entry;
  action->blocker = place->blocker;
  return action;
}

static void known_directory_free(gpointer data) {
  g_free(((QfsKnownDirectory *)data)->draft);
  g_free(data);
}

QfsKnownDirectory *qfs_rollback_know(QfsRollback *rollback, const char *key, const CliFile *live) {
  g_autofree char *path = qfs_descriptor_path(live->fd);
  QfsKnownDirectory *known = g_new(QfsKnownDirectory, 1);
  *known = (QfsKnownDirectory){.ino = live->st.st_ino,
                               .uid = live->st.st_uid,
                               .inherits_nothing = rollback->only_adds &&
                                                   (live->st.st_mode & S_ISGID) == 0 &&
                                                   getxattr(path, QFS_ACL_DEFAULT, NULL, 0) < 0};
  g_hash_table_insert(rollback->directories, g_strdup(key), known);
  return known;
}

/* ---- Reading the source ---- */

static void index_nodes(GHashTable *entries, const char *dir, const GPtrArray *nodes) {
  for (guint i = 0; nodes != NULL && i < nodes->len; i++) {
    QfsRestoreNode *node = nodes->pdata[i];
    char *key = g_build_filename(dir, node->origin->name, NULL);
    g_hash_table_insert(entries, key, node);
    index_nodes(entries, key, node->children);
    index_nodes(entries, dir, node->sidecars);
  }
}

static const QfsRestoreNode *node_at(const QfsRollback *rollback, const char *key) {
  return g_hash_table_lookup(rollback->entries, key);
}

static CliFile find_node(const QfsRollback *rollback, const QfsRestoreNode *node) {
  g_autofree char *path = node->source != NULL
                              ? g_build_filename(node->source, node->origin->name, NULL)
                              : qfs_deleted_path(node->origin, "");
  CliFile old = cli_file_of(cli_open_below(node->source != NULL ? rollback->trash : rollback->old,
                                           path, O_PATH | O_NOFOLLOW));
  if (old.error == ENOENT) /* It existed when it was selected. */
    old.error = node->source != NULL ? ESTALE : EAGAIN;
  else if (old.error == 0 && node->ino != 0 && node->ino != old.st.st_ino)
    old.error = EAGAIN;
  return old;
}

CliFile qfs_rollback_find_old(const QfsRollback *rollback, const char *key) {
  if (rollback->saved_old != NULL)
    return qfs_rollback_find_saved(rollback->saved_old, key);
  if (rollback->nodes != NULL && *key != '\0') {
    const QfsRestoreNode *node = node_at(rollback, key);
    return node != NULL ? find_node(rollback, node) : absent;
  }
  CliFile old = cli_file_of(cli_open_below(rollback->old, key, O_PATH | O_NOFOLLOW));
  if (old.error == ENOENT || old.error == ENOTDIR || old.error == ELOOP) {
    const int error = cli_history_check(rollback->old);
    old.error = error != 0 ? error : ENOENT;
  }
  return old;
}

/* The names of a hard-linked file have separate entries in the trash, and the file may have changed
 * between their deletions. Returns a number that `action` shares only with the actions of equal versions. */
static guint64 identify_version(const Planner *planner, QfsAction *action, const CliFile *old) {
  const guint64 *link = &node_at(planner->rollback, action->key)->link;
  GPtrArray *versions = g_hash_table_lookup(planner->links, link);
  if (versions == NULL)
    g_hash_table_insert(planner->links, (gpointer)link, versions = g_ptr_array_new());
  for (guint i = versions->len; i-- > 0;) {
    const QfsAction *first = versions->pdata[i];
    g_auto(CliFile) other = qfs_rollback_find_old(planner->rollback, first->key);
    if (other.error == 0 && cli_file_compare(old, &other) == QFS_NOTHING_DIFFERS)
      return first->old.ino;
  }
  g_ptr_array_add(versions, action);
  return G_MAXUINT64 - action->index;
}

static int compare_names(gconstpointer a, gconstpointer b, gpointer unused) {
  return strcmp(a, b);
}

/* Adds the entries of a directory to `names`, unless it is absent. */
static int read_directory(const CliFile *version, GTree *names) {
  if (version->error != 0)
    return 0;
  g_auto(CliFd) fd = cli_file_open(version);
  g_autoptr(GPtrArray) entries = fd >= 0 ? cli_list_names(fd) : NULL;
  for (guint i = 0; entries != NULL && i < entries->len; i++)
    g_tree_insert(names, g_strdup(entries->pdata[i]), NULL);
  return entries != NULL ? 0 : errno;
}

static int read_source(const QfsRollback *rollback, const Place *place, GTree *names) {
  if (rollback->nodes == NULL || place->old.error != 0)
    return read_directory(&place->old, names);
  const GPtrArray *nodes =
      *place->key != '\0' ? node_at(rollback, place->key)->children : rollback->nodes;
  for (guint i = 0; i < nodes->len; i++)
    g_tree_insert(names, g_strdup(((QfsRestoreNode *)nodes->pdata[i])->origin->name), NULL);
  return 0;
}

/* ---- Skipping unchanged names ---- */

/* Replaces `names` by those of a directory that both trees have, except the names that are known to be
 * unchanged. Returns FALSE if the directory must be listed instead. */
static gboolean read_touched(const Planner *planner, const Place *place, GTree *names) {
  const QfsTouched *touched = planner->shortcut->touched;
  gboolean is_known = touched != NULL && is_directory(&place->old) && is_directory(&place->live);
  g_autoptr(GList) list =
      is_known ? qfs_touched_names(touched, place->key, place->live_key, &is_known) : NULL;
  if (is_known)
    g_tree_remove_all(names);
  for (const GList *l = list; l != NULL; l = l->next)
    g_tree_insert(names, g_strdup(l->data), NULL);
  return is_known;
}

/* Asks for the changed names once the tree has turned out to be large. They are those of the whole
 * store, which can cost more than comparing a small tree. A tree in between takes them if they are few. */
static void count_listed(const Planner *planner, guint n) {
  const QfsRollback *rollback = planner->rollback;
  Shortcut *shortcut = planner->shortcut;
  const gboolean was_small = shortcut->listed < SMALL_TREE_NAMES,
                 is_large = (shortcut->listed += n) >= LARGE_TREE_NAMES;
  if (shortcut->is_decided || rollback->snapshot == 0 || shortcut->listed < SMALL_TREE_NAMES ||
      !(was_small || is_large))
    return;
  shortcut->touched =
      qfs_diff_touched(rollback->history, (QfsDiffState){rollback->snapshot, rollback->old},
                       (QfsDiffState){0, rollback->live}, is_large ? 0 : shortcut->listed);
  shortcut->is_decided = is_large || shortcut->touched != NULL;
}

/* Returns TRUE if the plan must be made again from all names, because it involves a hard link. The other
 * names of that file may be unchanged, but have to be linked again. */
static gboolean give_up_shortcut(const Planner *planner) {
  const GPtrArray *actions = planner->rollback->actions;
  for (guint i = 0; planner->shortcut->touched != NULL && i < actions->len; i++) {
    const QfsAction *action = actions->pdata[i];
    if (action->old.is_linked || action->live.is_linked) {
      g_clear_pointer(&planner->shortcut->touched, qfs_touched_free);
      return TRUE;
    }
  }
  return FALSE;
}

/* ---- The files of SQLite ---- */

/* Plans the sidecars of a file whose directory is not rolled back as a whole. They follow `action` if that
 * adds the file, and must be in place already if `action` is NULL. */
G_NO_INLINE static int plan_sidecars(const Planner *planner, const Place *place,
                                     QfsAction *action) {
  QfsRollback *rollback = planner->rollback;
  for (QfsSidecar kind = 0; kind < QFS_SIDECARS; kind++) {
    g_autofree char *key = g_strconcat(place->key, qfs_sidecar_suffixes[kind], NULL);
    const QfsRestoreNode *node = node_at(rollback, key);
    const gboolean is_selected = node != NULL && node->origin->is_sidecar;
    if (strlen(cli_name_of(key)) > NAME_MAX ||
        (!is_selected && place->siblings != NULL &&
         g_tree_lookup_node(place->siblings, cli_name_of(key)) == NULL))
      continue;
    g_auto(CliFile) old = qfs_rollback_find_old(rollback, key),
                    live = cli_file_find(rollback->live, key);
    const gboolean has_old = old.error != ENOENT && !is_directory(&old),
                   has_live = live.error != ENOENT && !is_directory(&live);
    if ((!has_old && !has_live) || !(is_selected || cli_file_is_database(&place->old)))
      continue;
    if (!has_live && action != NULL) {
      QfsAction *sidecar = qfs_rollback_add_action(rollback, QFS_ACTION_ADD, key, key);
      sidecar->is_sidecar = TRUE;
      sidecar->old.bytes = remember(&old).bytes;
      action->sidecars++;
    } else if (kind != QFS_SIDECAR_SHM && /* SQLite rebuilds the index. */
               (old.error != 0 || live.error != 0 ||
                cli_file_compare(&old, &live) == QFS_CONTENT_DIFFERS)) {
      return QFS_EFOREIGN;
    }
  }
  return 0;
}

/* Returns the allocated path of the database whose sidecar `key` would be, or NULL. */
static char *database_of(const char *key) {
  for (QfsSidecar kind = 0; kind < QFS_SIDECARS; kind++)
    if (g_str_has_suffix(key, qfs_sidecar_suffixes[kind]) &&
        strcmp(cli_name_of(key), qfs_sidecar_suffixes[kind]) != 0)
      return g_strndup(key, strlen(key) - strlen(qfs_sidecar_suffixes[kind]));
  return NULL;
}

/* Returns TRUE if a missing file is a sidecar, which only the action of its database may add. */
static gboolean withhold(const Planner *planner, const Place *place) {
  g_autofree char *key = strcmp(place->key, planner->top) != 0 ? database_of(place->key) : NULL;
  if (key == NULL)
    return FALSE;
  g_auto(CliFile) old = qfs_rollback_find_old(planner->rollback, key),
                  live = cli_file_find(planner->rollback->live, key);
  if (!cli_file_is_database(&old) && !cli_file_is_database(&live))
    return FALSE;
  if (live.error != ENOENT)
    add_action(planner, QFS_ACTION_KEEP, place)->error = QFS_EWITHHELD;
  return TRUE;
}

static gboolean is_of_database(const QfsRollback *rollback, const QfsAction *sidecar) {
  g_autofree char *key = database_of(sidecar->key), *live_key = database_of(sidecar->live_key);
  g_auto(CliFile) old = qfs_rollback_find_old(rollback, key),
                  live = cli_file_find(rollback->live, live_key);
  return cli_file_is_database(&old) || cli_file_is_database(&live);
}

/* Joins the actions that change the data of one database. Its own action sorts before those of its sidecars. */
static void join_databases(const QfsRollback *rollback, const char *top) {
  g_autoptr(GHashTable) last_of = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  for (guint i = 0; i < rollback->actions->len; i++) {
    QfsAction *action = rollback->actions->pdata[i];
    if (action->kind < QFS_ACTION_ADD || action->is_directory || action->reuses ||
        action->is_sidecar)
      continue;
    char *database = database_of(action->key);
    QfsAction *last = database != NULL ? g_hash_table_lookup(last_of, database) : NULL;
    /* A directory that is replaced has separate actions for its present and its old files. */
    if (last != NULL && last->parent == action->parent && is_of_database(rollback, action)) {
      action->leader = last->leader = last->leader != NULL ? last->leader : last;
      last->follower = action;
    } else if (database != NULL && last == NULL && action->contested == 0 &&
               strcmp(action->key, top) != 0 && is_of_database(rollback, action)) {
      action->database = g_strdup(database);
    }
    g_hash_table_insert(last_of, database != NULL ? database : g_strdup(action->key), action);
  }
}

/* ---- Comparing the trees ---- */

static int plan_name(const Planner *planner, const Place *above, const char *name);

/* Adds the names of a directory that have to be compared. */
static int read_names(const Planner *planner, const Place *place, GTree *names) {
  if (read_touched(planner, place, names))
    return 0;
  const int error = read_source(planner->rollback, place, names);
  if (error != 0 || planner->rollback->only_adds)
    return error;
  count_listed(planner, (guint)g_tree_nnodes(names));
  return read_touched(planner, place, names) ? 0 : read_directory(&place->live, names);
}

/* Plans the entries of a directory, or only the one that leads to the path to roll back. Closes the
 * versions, so that no level of the tree keeps a descriptor. */
static int plan_entries(const Planner *planner, Place *place) {
  QfsRollback *rollback = planner->rollback;
  g_autoptr(GTree) names = g_tree_new_full(compare_names, NULL, g_free, NULL);
  int error = cli_is_too_deep(place->key) ? QFS_ETOODEEP : 0;
  const gboolean is_above = *place->rest != NULL;
  if (is_above)
    g_tree_insert(names, g_strdup(*place->rest++), NULL);
  else if (error == 0)
    error = read_names(planner, place, names);
  /* One listing costs less than looking for the sidecars of each file. */
  g_autoptr(GTree) siblings = g_tree_new_full(compare_names, NULL, g_free, NULL);
  place->siblings = rollback->only_adds && !is_above && read_directory(&place->live, siblings) == 0
                        ? siblings
                        : NULL;
  for (GTreeNode *node = g_tree_node_first(names); place->siblings != NULL && node != NULL;
       node = g_tree_node_next(node))
    g_tree_insert(siblings, g_strdup(g_tree_node_key(node)), NULL);
  if (place->live.error == 0)
    qfs_rollback_know(rollback, place->live_key, &place->live);
  if (place->live.error == 0 && strcmp(place->key, place->live_key) != 0)
    qfs_rollback_know(rollback, place->key, &place->live);
  cli_file_clear(&place->old);
  cli_file_clear(&place->live);
  for (GTreeNode *node = g_tree_node_first(names); error == 0 && node != NULL;
       node = g_tree_node_next(node))
    error = plan_name(planner, place, g_tree_node_key(node));
  return error;
}

static int plan_added_directory(const Planner *planner, Place *place) {
  place->parent = add_action(planner, QFS_ACTION_ADD, place);
  place->parent->old = remember(&place->old);
  place->blocker = NULL;
  const int error = plan_entries(planner, place);
  add_action(planner, QFS_ACTION_LEAVE, place)->next_entry = place->parent->index;
  return error;
}

static guint count_spared(const Planner *planner) {
  return planner->rollback->skipped->len + planner->rollback->kept->len;
}

static int plan_removed_directory(const Planner *planner, Place *place) {
  const guint first = add_action(planner, QFS_ACTION_ENTER, place)->index;
  const guint spared = count_spared(planner);
  const QfsActionFile live = remember(&place->live);
  const int error = plan_entries(planner, place);
  if (count_spared(planner) == spared) {
    QfsAction *action = add_action(planner, QFS_ACTION_REMOVE, place);
    action->live = live;
    action->next_entry = first;
  }
  return error;
}

static int plan_existing_directory(const Planner *planner, Place *place) {
  GPtrArray *actions = planner->rollback->actions;
  const QfsDifference difference = cli_file_compare(&place->old, &place->live);
  place->entry = add_action(planner, QFS_ACTION_ENTER, place);
  const guint first = place->entry->index;
  if (g_hash_table_contains(planner->renamed, place->key)) {
    place->parent = add_action(planner, QFS_ACTION_RENAME, place);
    place->parent->live = remember(&place->live);
    place->parent->from = g_strdup(place->live_key);
    place->parent->rename_source = place->parent;
  }
  const int error = plan_entries(planner, place);
  const gboolean has_actions = actions->len > first + 1;
  place->entry = NULL;
  /* A directory's mtime is stored up to a second late. A snapshot waits for that, but a revision does not. */
  const gboolean has_exact_time =
      cli_file_has_times(&place->old) && !planner->rollback->history->is_multihost;
  if (difference > QFS_MTIME_DIFFERS ||
      (difference == QFS_MTIME_DIFFERS && !has_actions && has_exact_time))
    add_action(planner, QFS_ACTION_CHANGE, place)->next_entry = first;
  else if (has_actions)
    add_action(planner, QFS_ACTION_LEAVE, place)->next_entry = first;
  else {
    g_ptr_array_remove_index(actions, first);
    g_hash_table_remove(planner->rollback->directories, place->key);
  }
  return error;
}

static int plan_place(const Planner *planner, Place *place);

/* Returns TRUE if the old version would be open to users from whom a directory has hidden it. */
static gboolean publishes(const Place *place) {
  const struct stat *old = &place->old.st;
  return place->is_opened && ((old->st_mode & (S_IRWXG | S_IRWXO)) != 0 ||
                              (old->st_uid != 0 && !qfs_is_same_user(old->st_uid, place->insider)));
}

/* Notes the files that the old tree has at and below a path which is left alone. */
G_NO_INLINE static int strand(const Planner *planner, const Place *place) {
  QfsRollback *rollback = planner->rollback;
  const guint first = rollback->actions->len, skipped = rollback->skipped->len;
  g_autofree Place *addition = g_memdup2(place, sizeof *place);
  addition->old = qfs_rollback_find_old(rollback, place->key);
  addition->live = absent;
  const int error = addition->old.error == 0 && cli_file_deadline(&addition->old) == 0
                        ? plan_place(planner, addition)
                        : 0;
  cli_file_clear(&addition->old);
  for (guint i = first; i < rollback->actions->len; i++) {
    const QfsAction *action = rollback->actions->pdata[i];
    if (action->old.file != 0 && !action->is_directory)
      g_hash_table_add(planner->stranded, g_memdup2(&action->old.file, sizeof action->old.file));
  }
  g_ptr_array_remove_range(rollback->actions, first, rollback->actions->len - first);
  g_ptr_array_remove_range(rollback->skipped, skipped, rollback->skipped->len - skipped);
  return error;
}

static gboolean is_stranded(const Planner *planner, const Place *place) {
  if (g_hash_table_size(planner->stranded) == 0 || place->live.error != 0)
    return FALSE;
  const guint64 file = cli_file_identity(&place->live).file;
  return g_hash_table_contains(planner->stranded, &file) &&
         cli_file_identity(&place->old).file != file;
}

/* Leaves the path alone, and adds it to `paths`. The action keeps the directory from being reported as
 * changed only because a file is missing. */
static int spare(const Planner *planner, const Place *place, GPtrArray *paths) {
  g_ptr_array_add(paths, g_strdup(place->live_key));
  add_action(planner, QFS_ACTION_KEEP, place)->is_spared = place->live.error == 0;
  return place->old.error == 0 ? strand(planner, place) : 0;
}

G_NO_INLINE static int plan_file(const Planner *planner, const Place *place) {
  const CliFile *old = &place->old, *live = &place->live;
  const gboolean has_both = old->error == 0 && live->error == 0;
  const gboolean is_linked = old->st.st_nlink > 1 || live->st.st_nlink > 1;
  const gboolean is_untouched = cli_file_is_same(old, live);
  const gint64 old_ms = is_untouched ? 0 : cli_file_deadline(old),
               live_ms = is_untouched ? 0 : cli_file_deadline(live);
  if ((old_ms != 0 || live_ms != 0) && strcmp(place->key, planner->top) != 0)
    return spare(planner, place, planner->rollback->skipped);
  if (is_stranded(planner, place))
    return spare(planner, place, planner->rollback->kept);
  if (qfs_deadline_has_passed(old_ms, planner->rollback->skew_ms))
    return ETIME;
  const gboolean is_alone = old->error == 0 && strcmp(place->key, planner->top) == 0;
  const int error = is_alone && has_both ? plan_sidecars(planner, place, NULL) : 0;
  if (error != 0)
    return error;
  const QfsDifference difference = is_untouched                    ? QFS_NOTHING_DIFFERS
                                   : has_both && old_ms == live_ms ? cli_file_compare(old, live)
                                                                   : QFS_CONTENT_DIFFERS;
  if (difference == QFS_NOTHING_DIFFERS && !is_linked)
    return 0;
  if (old->error == 0 && difference > QFS_MTIME_DIFFERS && publishes(place))
    return QFS_EEXPOSED;
  QfsAction *action = add_action(planner,
                                 difference == QFS_NOTHING_DIFFERS ? QFS_ACTION_KEEP
                                 : has_both                        ? QFS_ACTION_CHANGE
                                 : old->error == 0                 ? QFS_ACTION_ADD
                                                                   : QFS_ACTION_REMOVE,
                                 place);
  action->old = remember(old);
  action->live = remember(live);
  action->deadline_ms = old_ms;
  action->reuses = difference != QFS_CONTENT_DIFFERS && qfs_rollback_may_reuse(old, live);
  return is_alone && !has_both ? plan_sidecars(planner, place, action) : 0;
}

/* Plans a path at which at least one tree has a directory as a removal and an addition. */
G_NO_INLINE static int plan_replacement(const Planner *planner, Place *place) {
  const QfsRollback *rollback = planner->rollback;
  const gboolean is_top = strcmp(place->key, planner->top) == 0;
  const gint64 old_ms = cli_file_deadline(&place->old);
  if (!is_top && (old_ms != 0 || cli_file_deadline(&place->live) != 0)) {
    if (old_ms == 0)
      g_ptr_array_add(rollback->blocked, g_strdup(place->key));
    return spare(planner, place, rollback->skipped);
  }
  const guint spared = count_spared(planner);
  const gboolean is_exposing = is_directory(&place->old) && is_directory(&place->live);
  g_autofree Place *removal = g_memdup2(place, sizeof *place);
  removal->contested = place->contested = strlen(place->key);
  removal->old = place->live = absent;
  cli_file_clear(&place->old);
  const int error = plan_place(planner, removal);
  cli_file_clear(&removal->live);
  if (error != 0)
    return error;
  if (count_spared(planner) > spared) {
    g_ptr_array_add(rollback->blocked, g_strdup(place->key));
    return is_exposing ? QFS_EEXPIRING : strand(planner, place);
  }
  place->blocker = rollback->actions->pdata[rollback->actions->len - 1];
  place->old = qfs_rollback_find_old(rollback, place->key);
  return place->old.error != 0 ? place->old.error : plan_place(planner, place);
}

/* Both versions are directories. */
static gboolean exposes(const Place *place) {
  return *place->key != '\0' && qfs_directory_exposes(&place->old, &place->live, place->is_exposed);
}

static int plan_ancestor(const Planner *planner, Place *place) {
  if (!is_directory(&place->live))
    return ENOTDIR;
  if (place->old.error == 0)
    place->is_exposed = exposes(place);
  if (place->old.error == 0 && qfs_directory_was_opened(&place->old, &place->live)) {
    const uid_t owner = place->old.st.st_uid;
    place->insider = !place->is_opened || place->insider == owner ? owner : 0;
    place->is_opened = TRUE;
  }
  return plan_entries(planner, place);
}

/* Adding entries changes the mtime of a directory. It is set back if it equals the source's, so that
 * a run which completes an interrupted one gives the same result as a single run. */
static int plan_missing_entries(const Planner *planner, Place *place) {
  const gboolean has_old_time = place->old.st.st_ino != place->live.st.st_ino &&
                                qfs_same_time(place->old.st.st_mtim, place->live.st.st_mtim);
  const int error = plan_ancestor(planner, place);
  if (has_old_time && *place->key != '\0')
    add_action(planner, QFS_ACTION_LEAVE, place)->reuses = TRUE;
  return error;
}

/* Plans a file other than a directory, if the rollback only adds. */
G_NO_INLINE static int plan_missing_file(const Planner *planner, const Place *place) {
  QfsRollback *rollback = planner->rollback;
  const CliFile *old = &place->old, *live = &place->live;
  const gint64 deadline_ms = rollback->ignores_deadlines ? 0 : cli_file_deadline(old);
  if (deadline_ms != 0 && strcmp(place->key, planner->top) != 0) {
    g_ptr_array_add(rollback->skipped, g_strdup(place->key));
    return 0;
  }
  if (qfs_deadline_has_passed(deadline_ms, rollback->skew_ms))
    return ETIME;
  if (live->error != 0 && (place->is_exposed || publishes(place)))
    return QFS_EEXPOSED;
  if (live->error != 0 && withhold(planner, place))
    return 0;
  const QfsRestoreNode *node = node_at(rollback, place->key);
  const gboolean is_link = node != NULL && node->link != 0;
  QfsAction *action =
      add_action(planner, live->error == 0 ? QFS_ACTION_KEEP : QFS_ACTION_ADD, place);
  action->old =
      (QfsActionFile){.ino = is_link ? identify_version(planner, action, old) : old->st.st_ino,
                      .is_linked = is_link || old->st.st_nlink > 1};
  action->deadline_ms = deadline_ms;
  if (live->error == 0)
    action->error = EEXIST;
  /* An earlier run may have restored this name, but not the others. */
  if (live->error == 0 && action->old.is_linked && !place->is_exposed &&
      cli_file_compare(old, live) == QFS_NOTHING_DIFFERS) {
    action->made = remember(live);
    g_hash_table_insert(rollback->copies, &action->old.ino, action);
  }
  /* The sidecars that were selected for an existing file get actions only so that they are reported. */
  if (live->error != 0 || (node != NULL && node->sidecars != NULL)) {
    const int error = plan_sidecars(planner, place, action);
    if (error != 0 && live->error != 0)
      action->error = error;
  }
  return 0;
}

static int plan_missing(const Planner *planner, Place *place) {
  if (!is_directory(&place->old))
    return place->old.error == 0 ? plan_missing_file(planner, place) : 0;
  if (place->live.error != 0)
    return place->is_exposed || publishes(place) ? QFS_EEXPOSED
                                                 : plan_added_directory(planner, place);
  if (is_directory(&place->live))
    return plan_missing_entries(planner, place);
  /* The name is skipped. That is also a failure, because the entries remain missing. */
  add_action(planner, QFS_ACTION_KEEP, place)->error = EEXIST;
  return ENOTDIR;
}

static int plan_place(const Planner *planner, Place *place) {
  const gboolean is_above = *place->rest != NULL;
  if (is_above && !is_directory(&place->old))
    place->old.error = ENOENT;
  /* A directory that is private in the old state hides its entries again. If it keeps wider
   * permissions, plan_ancestor notes that. */
  if (is_directory(&place->old) && !publishes(place))
    place->is_opened = FALSE;
  if (planner->rollback->only_adds)
    return plan_missing(planner, place);
  const gboolean has_old = place->old.error == 0, has_live = place->live.error == 0;
  if (is_above && has_live)
    return plan_ancestor(planner, place);
  const gboolean adds_directory = is_directory(&place->old) && !is_directory(&place->live);
  if (has_old && (place->is_exposed || (adds_directory && publishes(place))))
    return QFS_EEXPOSED;
  if (has_old && has_live &&
      (is_directory(&place->old) != is_directory(&place->live) ||
       (is_directory(&place->old) && exposes(place))))
    return plan_replacement(planner, place);
  if (is_directory(&place->old))
    return has_live ? plan_existing_directory(planner, place)
                    : plan_added_directory(planner, place);
  if (is_directory(&place->live))
    return plan_removed_directory(planner, place);
  return has_old || has_live ? plan_file(planner, place) : 0;
}

static gboolean is_mount_point(const CliFile *live) {
  struct statx st;
  return live->error == 0 && statx(live->fd, "", AT_EMPTY_PATH, 0, &st) == 0 &&
         (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

G_NO_INLINE static int look_up(const Planner *planner, const Place *above, Place *place) {
  const QfsRollback *rollback = planner->rollback;
  const gboolean is_renamed = g_hash_table_contains(planner->renamed, place->key);
  const gboolean is_vacated =
      !is_renamed && g_hash_table_contains(planner->vacated, place->live_key);
  if (is_vacated) /* Its parent changes, and so needs actions of its own. */
    add_action(planner, QFS_ACTION_KEEP, place);
  if (above->old.error == 0)
    place->old = qfs_rollback_find_old(rollback, place->key);
  if (is_renamed || (above->live.error == 0 && !is_vacated))
    place->live = cli_file_find(rollback->live, place->live_key);
  if (place->old.error != 0 && place->old.error != ENOENT)
    return place->old.error;
  if (*place->key != '\0' && is_mount_point(&place->live))
    return EXDEV;
  return place->live.error != ENOENT ? place->live.error : 0;
}

/* The place is on the heap, so that a deep tree needs little stack. */
static int plan_name(const Planner *planner, const Place *above, const char *name) {
  g_autofree char *key = g_build_filename(above->key, name, NULL);
  const char *present = g_hash_table_lookup(planner->renamed, key);
  g_autofree char *live_key =
      present != NULL ? g_strdup(present) : g_build_filename(above->live_key, name, NULL);
  g_autofree Place *place = g_memdup2(above, sizeof *above);
  place->key = key;
  place->live_key = live_key;
  place->old = place->live = absent;
  int error = look_up(planner, above, place);
  if (error == 0)
    error = plan_place(planner, place);
  cli_file_clear(&place->old);
  cli_file_clear(&place->live);
  if (error != 0 && planner->rollback->only_adds) {
    add_action(planner, QFS_ACTION_KEEP, place)->error = error;
    return 0;
  }
  if (error != 0 && planner->rollback->failed_key == NULL)
    planner->rollback->failed_key = g_steal_pointer(&key);
  return error;
}

static int compare_trees(const Planner *planner) {
  QfsRollback *rollback = planner->rollback;
  g_auto(GStrv) way = g_strsplit(planner->top, "/", -1);
  guint stranded;
  int error;
  do { /* A stranded file may lie at a path that has been planned already. */
    stranded = g_hash_table_size(planner->stranded);
    g_hash_table_remove_all(planner->links);
    g_ptr_array_set_size(rollback->actions, 0);
    g_ptr_array_set_size(rollback->skipped, 0);
    g_ptr_array_set_size(rollback->kept, 0);
    g_ptr_array_set_size(rollback->blocked, 0);
    error = plan_name(planner, &(Place){.key = "", .live_key = "", .rest = way}, "");
  } while (error == 0 &&
           (give_up_shortcut(planner) || g_hash_table_size(planner->stranded) > stranded));
  if (!rollback->only_adds) {
    qfs_rollback_plan_hard_links(rollback->actions);
    qfs_rollback_find_renames(rollback->actions);
  }
  return error;
}

int qfs_rollback_plan(QfsRollback *rollback, const char *key) {
  rollback->actions = g_ptr_array_new_with_free_func(action_free);
  rollback->skipped = g_ptr_array_new_with_free_func(g_free);
  rollback->kept = g_ptr_array_new_with_free_func(g_free);
  rollback->blocked = g_ptr_array_new_with_free_func(g_free);
  rollback->copies = g_hash_table_new(g_int64_hash, g_int64_equal);
  rollback->directories =
      g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, known_directory_free);
  rollback->entries = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  index_nodes(rollback->entries, "", rollback->nodes);
  g_autoptr(GHashTable) renamed = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, g_free),
                        vacated = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  g_autoptr(GHashTable) stranded = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
  g_autoptr(GHashTable) links =
      g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, (GDestroyNotify)g_ptr_array_unref);
  Shortcut shortcut = {0};
  const Planner planner = {rollback, key, renamed, vacated, stranded, links, &shortcut};
  int error = compare_trees(&planner);
  if (error == 0 && qfs_rollback_find_renamed_directories(rollback, renamed, vacated))
    error = compare_trees(&planner);
  g_clear_pointer(&shortcut.touched, qfs_touched_free);
  if (error != 0)
    return error;
  if (!rollback->only_adds)
    join_databases(rollback, key);
  qfs_rollback_plan_renames(rollback);
  /* A deleted snapshot also cuts listings short, and makes equal files seem to differ. */
  if ((error = cli_history_check(rollback->old)) != 0) {
    rollback->failed_key = g_strdup(key);
    return error;
  }
  qfs_rollback_order(rollback);
  return 0;
}

void qfs_rollback_clear(QfsRollback *rollback) {
  g_clear_pointer(&rollback->entries, g_hash_table_unref);
  g_clear_pointer(&rollback->directories, g_hash_table_unref);
  g_clear_pointer(&rollback->copies, g_hash_table_unref);
  g_clear_pointer(&rollback->order, g_ptr_array_unref);
  g_clear_pointer(&rollback->actions, g_ptr_array_unref);
  g_clear_pointer(&rollback->skipped, g_ptr_array_unref);
  g_clear_pointer(&rollback->kept, g_ptr_array_unref);
  g_clear_pointer(&rollback->blocked, g_ptr_array_unref);
  if (rollback->saved_live != NULL)
    cli_fd_close(rollback->spool);
  g_clear_pointer(&rollback->saved_live, g_hash_table_unref);
  g_clear_pointer(&rollback->saved_old, g_hash_table_unref);
  g_free(rollback->failed_key);
}
