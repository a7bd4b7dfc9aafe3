/* store_recovery.c - reconstructs a lost or damaged store.conf from the replicas and the copies of
 * store.conf next to them. */
#include "cluster/embedded/runtime/store_recovery.h"

#include "storage/label.h"
#include "storage/replica.h"
#include "storage/sqlite/tables/quarantine.h"

#include <string.h>

/* Returns `text` as one shell word, quoted if necessary. */
static char *shell_word(const char *text) {
  const gboolean is_plain =
      text[strspn(text, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "_./+@%:,=-")] == '\0';
  return is_plain ? g_strdup(text) : g_shell_quote(text);
}

/* Sets `command` off from the sentence around it. Quotation marks around a command that has its own
 * would cancel those if they were copied too. */
static char *set_off(const char *command) {
  return g_strdup_printf(strchr(command, '\'') == NULL ? "'%s'" : "%s", command);
}

/* Returns the mount option `name`=`path` as one shell word. */
static char *path_option(const char *name, const char *path) {
  g_autoptr(GString) option = g_string_new(path);
  g_string_replace(option, "\\", "\\\\", 0);
  g_string_replace(option, ",", "\\,", 0);
  g_autofree char *value = shell_word(option->str);
  return g_strconcat(name, "=", value, NULL);
}

void qfs_append_node_option(GString *options, guint node, const char *node_dir) {
  g_autofree char *name = g_strdup_printf("node%u", node), *option = path_option(name, node_dir);
  g_string_append_printf(options, "%s%s", options->len > 0 ? "," : "", option);
}

char *qfs_default_node_dir(const char *dir, guint node) {
  g_autofree char *name = g_strdup_printf("node-%u", node);
  return g_build_filename(dir, name, NULL);
}

QfsPresence qfs_find_replica(const char *node_dir) {
  g_autofree char *path = g_build_filename(node_dir, "replica.db", NULL);
  return qfs_presence(path, NULL);
}

gboolean qfs_holds_replica(const char *node_dir) {
  return qfs_find_replica(node_dir) == QFS_PRESENT;
}

/* Reads the copy of store.conf in node_dir. Returns FALSE if there is no intact copy, or if the
 * replica next to it is missing or belongs to another store than the copy does. */
static gboolean read_own_copy(const char *dir, const char *node_dir, QfsStoreConf *out) {
  QfsReplicaLabel label;
  if (!qfs_holds_replica(node_dir) || !qfs_store_conf_read_copy(dir, node_dir, out))
    return FALSE;
  if (!qfs_replica_label(node_dir, "replica.db", &label) || !label.is_intact ||
      *label.store == '\0' || strcmp(label.store, out->uuid) == 0)
    return TRUE;
  qfs_store_conf_clear(out);
  return FALSE;
}

/* Returns TRUE if `conf` seems to have been copied into `dir` from another store: it was written
 * for a different directory, and the nodes inside `dir` belong to a different store, whose
 * configuration was written for `dir`. */
static gboolean is_of_other_store(const char *dir, const QfsStoreConf *conf) {
  gboolean is_other_at_home = FALSE, has_own_node = FALSE;
  for (guint i = 1; conf->is_moved && i <= QFS_NODES_MAX; i++) {
    g_autofree char *node_dir = qfs_default_node_dir(dir, i);
    QfsStoreConf copy = {0};
    if (!qfs_store_conf_read_copy(dir, node_dir, &copy))
      continue;
    const gboolean is_own = strcmp(copy.uuid, conf->uuid) == 0;
    has_own_node |= is_own;
    is_other_at_home |= !is_own && !copy.is_moved;
    qfs_store_conf_clear(&copy);
  }
  return is_other_at_home && !has_own_node;
}

gboolean qfs_store_load_conf(const char *dir, QfsStoreConf *out, gboolean *out_found,
                             char **out_damage, GError **error) {
  g_autoptr(GError) failure = NULL;
  QfsStoreConf conf = {0};
  *out_damage = NULL;
  *out_found = FALSE;
  if (qfs_store_conf_read(dir, &conf, out_found, &failure) && !is_of_other_store(dir, &conf)) {
    *out = conf;
    return TRUE;
  }
  if (failure != NULL && failure->domain != G_KEY_FILE_ERROR) {
    g_propagate_error(error, g_steal_pointer(&failure));
    return FALSE;
  }
  qfs_store_conf_clear(&conf);
  *out_found = FALSE;
  *out_damage = g_strdup(failure != NULL ? failure->message : "it belongs to another store");
  return TRUE;
}

/* ---- Locating the nodes ---- */

typedef struct {
  char *at[QFS_NODES_MAX]; /* Directory of each node, or NULL for the default. */
  /* Node directories that are not used unless the user names them, because this store may be a
   * copy and they may belong to the original. */
  char *refused[QFS_NODES_MAX];
  gboolean read[QFS_NODES_MAX]; /* TRUE for each node whose copy of store.conf has been read. */
  /* Numbers of nodes and replicas from the last copy of store.conf that was read, or 0 if none
   * was. */
  guint nodes, replicas;
  gboolean noatime; /* All the copies that were read say so. */
  /* The warning about possible data loss, as in QfsStoreConf, from all copies together. */
  QfsNodeSet evicted_nodes;
  gint64 evicted_ms;
  /* Previous directory of the store, or NULL if it has not been moved or copied. */
  char *moved_from;
} Places;

static void places_clear(Places *places) {
  for (guint i = 0; i < QFS_NODES_MAX; i++) {
    g_free(places->at[i]);
    g_free(places->refused[i]);
  }
  g_free(places->moved_from);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Places, places_clear)

static char *place_of(const Places *places, const char *dir, guint i) {
  return places->at[i] != NULL ? g_strdup(places->at[i]) : qfs_default_node_dir(dir, i + 1);
}

/* Returns FALSE if the directory that `copy` gives for node i+1 holds a replica that cannot be
 * identified as that node's. The copy of store.conf may be outdated, and another store may use the
 * directory now. */
static gboolean may_be_there(const QfsStoreConf *copy, guint i) {
  QfsReplicaLabel label;
  return !qfs_holds_replica(copy->node_dirs[i]) ||
         (qfs_replica_label(copy->node_dirs[i], "replica.db", &label) && label.node == i + 1 &&
          (*label.store == '\0' || strcmp(label.store, copy->uuid) == 0));
}

static void take_copy(Places *places, const char *dir, const QfsStoreConf *copy) {
  places->noatime = copy->noatime && (places->noatime || places->nodes == 0);
  places->nodes = copy->nodes;
  places->replicas = copy->replicas;
  places->evicted_nodes |= copy->evicted_nodes;
  places->evicted_ms = MAX(places->evicted_ms, copy->evicted_ms);
  if (copy->is_moved && places->moved_from == NULL)
    places->moved_from = g_strdup(copy->directory);
  for (guint i = 0; i < copy->places; i++) {
    g_autofree char *known = place_of(places, dir, i);
    const char *listed = copy->node_dirs[i];
    if (listed == NULL || strcmp(listed, known) == 0 || qfs_holds_replica(known) ||
        !may_be_there(copy, i))
      continue;
    char **place =
        copy->is_moved && !qfs_path_is_within(listed, dir) ? &places->refused[i] : &places->at[i];
    if (*place != NULL && !qfs_holds_replica(listed))
      continue;
    g_free(*place);
    *place = g_strdup(listed);
  }
}

/* Looks for intact copies of store.conf in the node directories that the damaged file appears to
 * name. A damaged path could lead to a node of another store, so a copy counts only if it was
 * written for `dir`. */
static void follow_damaged_conf(Places *places, const char *dir) {
  g_auto(GStrv) guesses = qfs_store_conf_guess_node_dirs(dir);
  for (char **guess = guesses; *guess != NULL; guess++) {
    QfsStoreConf copy = {0};
    if (read_own_copy(dir, *guess, &copy) && !copy.is_moved)
      take_copy(places, dir, &copy);
    qfs_store_conf_clear(&copy);
  }
}

static void find_places(Places *places, const char *dir, char *const *named) {
  for (guint i = 0; named != NULL && i < QFS_NODES_MAX; i++)
    places->at[i] = named[i] != NULL ? g_canonicalize_filename(named[i], NULL) : NULL;
  follow_damaged_conf(places, dir);
  for (guint i = 0; i < QFS_NODES_MAX; i++) {
    g_autofree char *place = place_of(places, dir, i);
    QfsStoreConf copy = {0};
    if (places->read[i] || !qfs_holds_replica(place))
      continue;
    places->read[i] = TRUE;
    if (!read_own_copy(dir, place, &copy))
      continue;
    take_copy(places, dir, &copy);
    qfs_store_conf_clear(&copy);
    /* Restart the loop, because this copy of store.conf may name the directories of nodes that
     * were already skipped. */
    i = G_MAXUINT;
  }
}

/* ---- Identifying the store ---- */

typedef struct {
  guint found, agreeing, places;
  /* The newest cluster view (membership and in-sync set) stored in any replica, or NULL if no
   * replica has one. */
  QfsView *view;
} Survey;

static void survey_one(Survey *survey, const char *node_dir, guint node) {
  if (!qfs_holds_replica(node_dir))
    return;
  survey->found++;
  survey->places = MAX(survey->places, node);
  g_autoptr(QfsReplica) replica = qfs_sqlite_replica_open(node_dir, node, FALSE, FALSE, NULL);
  g_autofree QfsNodeMeta *meta = g_new0(QfsNodeMeta, 1);
  if (replica == NULL || !replica->ops->meta_load(replica, meta, NULL) || !meta->has_view)
    return;
  if (survey->view != NULL && strcmp(survey->view->store, meta->view.store) == 0)
    survey->agreeing++;
  else
    survey->agreeing = 1;
  if (survey->view == NULL || meta->view.epoch > survey->view->epoch) {
    g_free(survey->view);
    survey->view = g_memdup2(&meta->view, sizeof meta->view);
  }
}

/* Returns the directories of the missing nodes in the syntax of mount options, newly allocated. */
static char *name_missing(const Places *places) {
  GString *out = g_string_new(NULL);
  for (guint i = 0; i < QFS_NODES_MAX; i++) {
    const char *place = places->refused[i] != NULL ? places->refused[i] : places->at[i];
    if (place != NULL && (places->refused[i] != NULL || !qfs_holds_replica(place)))
      qfs_append_node_option(out, i + 1, place);
  }
  if (out->len == 0)
    g_string_append(out, "node1=DIR,node2=DIR");
  return g_string_free(out, FALSE);
}

gboolean qfs_store_adopt_newer_settings(const char *dir, const char *node_dir, QfsStoreConf *conf) {
  QfsStoreConf copy = {0};
  const gboolean is_newer = qfs_store_conf_read_copy(dir, node_dir, &copy) &&
                            strcmp(copy.uuid, conf->uuid) == 0 &&
                            copy.settings_revision > conf->settings_revision;
  if (is_newer) {
    conf->settings = copy.settings;
    conf->settings_revision = copy.settings_revision;
  }
  qfs_store_conf_clear(&copy);
  return is_newer;
}

gboolean qfs_store_recover_conf(const char *dir, char *const *named, const char *damage,
                                QfsStoreConf *out, gboolean *out_found, GError **error) {
  g_auto(Places) places = {0};
  Survey survey = {0};
  find_places(&places, dir, named);
  if (damage != NULL && places.nodes == 0) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
                "store %s: store.conf is damaged: %s, and no node with an intact copy was found; "
                "give the directory of a node with '-o node1=DIR', restore the file from a backup, "
                "or correct it and delete its checksum line",
                dir, damage);
    return FALSE;
  }
  for (guint i = 0; i < QFS_NODES_MAX; i++) {
    g_autofree char *place = place_of(&places, dir, i);
    survey_one(&survey, place, i + 1);
  }
  g_autofree QfsView *view = survey.view;
  *out_found = survey.found > 0;
  if (survey.found == 0 && damage == NULL)
    return TRUE;
  /* A node's copy of store.conf is as good as the original. If a copy was found, a minority of
   * the nodes is therefore enough to recover the store's configuration. */
  const gboolean is_known = places.nodes != 0 && places.moved_from == NULL;
  if (view == NULL || (!is_known && survey.agreeing < view->nodes / 2 + 1)) {
    g_autofree char *missing = name_missing(&places), *option = g_strconcat("-o ", missing, NULL),
                    *offer = set_off(option);
    g_set_error(
        error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
        "store %s has no usable store.conf, and only %u of its %u nodes %s found, which is too few "
        "to "
        "recover it; mount the disks of the other nodes, or give their directories, as in %s",
        dir, survey.agreeing, view != NULL ? view->nodes : MAX(places.nodes, survey.places),
        survey.agreeing == 1 ? "is" : "are", offer);
    return FALSE;
  }
  *out = (QfsStoreConf){
      .nodes = view->nodes, .replicas = view->replicas, .places = MAX(view->nodes, survey.places)};
  g_strlcpy(out->uuid, view->store, sizeof out->uuid);
  out->noatime = places.noatime;
  out->evicted_nodes = places.evicted_nodes;
  out->evicted_ms = places.evicted_ms;
  out->is_moved = places.moved_from != NULL;
  out->directory = g_steal_pointer(&places.moved_from);
  for (guint i = 0; i < out->places; i++)
    out->node_dirs[i] = g_steal_pointer(&places.at[i]);
  return TRUE;
}

gboolean qfs_store_probe(const char *dir, char *const *node_dirs, guint *out_nodes,
                         guint *out_replicas) {
  QfsStoreConf conf = {0};
  gboolean found = FALSE;
  g_autofree char *damage = NULL;
  if (!qfs_store_load_conf(dir, &conf, &found, &damage, NULL))
    return FALSE;
  if (!found) {
    g_auto(Places) places = {0};
    find_places(&places, dir, node_dirs);
    conf.nodes = places.nodes;
    conf.replicas = places.replicas;
  }
  if (conf.nodes == 0)
    return FALSE;
  *out_nodes = conf.nodes;
  *out_replicas = conf.replicas;
  qfs_store_conf_clear(&conf);
  return TRUE;
}

char **qfs_store_find_nodes(const char *dir, char *const *node_dirs, char out_uuid[static 37]) {
  QfsStoreConf conf = {0};
  gboolean found = FALSE;
  g_autofree char *damage = NULL;
  g_auto(Places) places = {0};
  find_places(&places, dir, node_dirs);
  if (qfs_store_load_conf(dir, &conf, &found, &damage, NULL) && found)
    take_copy(&places, dir, &conf);
  g_autoptr(GStrvBuilder) dirs = g_strv_builder_new();
  for (guint i = 0; i < QFS_NODES_MAX; i++) {
    g_autofree char *place = place_of(&places, dir, i);
    found = found || read_own_copy(dir, place, &conf);
    if (found && qfs_holds_replica(place) && !qfs_replica_is_foreign(place, conf.uuid))
      g_strv_builder_add(dirs, place);
  }
  g_strlcpy(out_uuid, found ? conf.uuid : "", sizeof conf.uuid);
  if (found)
    qfs_store_conf_clear(&conf);
  return g_strv_builder_end(dirs);
}

/* ---- Advice on a replica of another store ---- */

char *qfs_store_foreign_advice(const char *dir, const char *node_dir) {
  QfsStoreConf copy = {0};
  if (!qfs_store_conf_read_copy(dir, node_dir, &copy) || copy.directory == NULL) {
    qfs_store_conf_clear(&copy);
    return g_strdup(
        "use store=DIR to select that store, or choose an empty directory for the node");
  }
  /* The replica belongs to another store. If that store was in the same directory as the present
   * one, then the directory was lost and the present store was created in its place. */
  g_autofree char *there = g_steal_pointer(&copy.directory);
  const gboolean is_here = !copy.is_moved;
  qfs_store_conf_clear(&copy);
  if (is_here) {
    g_autofree char *word = shell_word(there),
                    *command = g_strdup_printf("mv %s %s.new", word, word),
                    *offer = set_off(command);
    return g_strdup_printf("that store was in %s before the current one was created; to restore "
                           "it, run %s and repeat this mount command",
                           there, offer);
  }
  g_autofree char *store = path_option("store", there), *option = g_strconcat("-o ", store, NULL),
                  *offer = set_off(option);
  return g_strdup_printf("to mount that store, use %s", offer);
}
