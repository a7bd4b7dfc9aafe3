/* event_names.c - finds the paths under which a change of the engine is reported in `events`. */
#include "fs/control/control_private.h"

static gboolean is_link_target_key(const char *key) {
  return key != NULL && *key == '/';
}

/* Maximum number of hard links under which one change is reported. Each link produces its own
 * event line, and a file can have tens of thousands. The rest count as lost. */
#define NAMES_REPORTED_MAX 100

char *control_path_of(QfsControl *control, const char *key) {
  if (key == NULL || control->hooks.path == NULL)
    return g_strdup(key);
  char *path = control_rpc_path(control, key);
  return path != NULL ? path : control->hooks.path(key, control->user_data);
}

/* Context for finding the ancestor directories of a change. Directories that come with the
 * change are preferred to those that the kernel knows. */
typedef struct {
  QfsControl *control;
  /* Directories that came with the change, by number, or NULL. */
  GHashTable *supplied;
  /* References that keep directory records alive while a path is built from their keys. */
  GPtrArray *known;
} Above;

static QfsRecord *find_above(guint64 number, gpointer data) {
  const Above *above = data;
  const QfsControl *control = above->control;
  const QfsRecord *supplied =
      above->supplied != NULL ? g_hash_table_lookup(above->supplied, &number) : NULL;
  if (supplied != NULL)
    return qfs_record_ref(supplied);
  return control->hooks.directory != NULL ? control->hooks.directory(number, control->user_data)
                                          : NULL;
}

static const char *key_above(guint64 number, gconstpointer data) {
  QfsRecord *record = find_above(number, (gpointer)data);
  if (record == NULL)
    return NULL;
  g_ptr_array_add(((const Above *)data)->known, record);
  return record->key;
}

static char *path_below(Above above, const char *key) {
  const QfsControl *control = above.control;
  if (key == NULL || control->hooks.path == NULL)
    return g_strdup(key);
  if (above.supplied == NULL)
    return control->hooks.path(key, control->user_data);
  g_autoptr(GPtrArray) known = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  above.known = known;
  return qfs_key_to_path(key, key_above, &above);
}

/* The number of levels below the root that locate a change whose path is too deep to build. */
#define TOP_LEVELS 256

/* Returns the place of `key`, which may be NULL. The caller frees *out_path, which is its path. */
static QfsEventsPlace locate(Above above, const char *key, char **out_path) {
  /* Prefer the path that came with the `rpc` request, because the key's parent
   * directories may not exist. */
  char *given = key != NULL ? control_rpc_path(above.control, key) : NULL;
  *out_path = given != NULL ? given : path_below(above, key);
  const QfsEventsPlace place = {.key = key, .path = *out_path};
  if (key == NULL || given != NULL || *place.path != '#')
    return place;
  /* The path starts with an ordinary name, or with the number of the directory at which
   * qfs_key_to_path stopped. */
  g_autoptr(GPtrArray) known = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  above.known = known;
  const char *top = key;
  for (guint64 dir; top != NULL && (dir = qfs_key_dir(top)) > QFS_ROOT_NUMBER;)
    top = known->len < QFS_WATCH_DEPTH_MAX - 1 ? key_above(dir, &above) : NULL;
  if (known->len < QFS_DEPTH_MAX && top != NULL)
    return place;
  g_free(*out_path);
  if (top != NULL) {
    const QfsRecord *ancestor = known->pdata[known->len - TOP_LEVELS];
    *out_path = qfs_key_to_path(ancestor->key, key_above, &above);
  } else {
    *out_path = g_strdup("");
  }
  return (QfsEventsPlace){.key = key, .path = *out_path, .is_partial = TRUE};
}

/* Returns a table that borrows `directories`, or NULL for NULL. The first record of a number wins. */
static GHashTable *index_by_number(const GPtrArray *directories) {
  if (directories == NULL)
    return NULL;
  GHashTable *table = g_hash_table_new(g_int64_hash, g_int64_equal);
  for (guint i = directories->len; i-- > 0;) {
    QfsRecord *record = directories->pdata[i];
    g_hash_table_insert(table, &record->number, record);
  }
  return table;
}

/* Returns TRUE if `change` merely stores a tombstone in a directory that does not exist, so that no
 * file has changed. The directory would otherwise come with the change, or be held by the command
 * that supplied the path. */
static gboolean is_in_absent_directory(Above *above, const QfsChange *change,
                                       const QfsEventsPlace *place) {
  const guint64 number = qfs_key_dir(place->key);
  if (change->kind != QFS_CHANGE_DELETE || number <= QFS_ROOT_NUMBER)
    return FALSE;
  g_autoptr(QfsRecord) parent = find_above(number, above);
  return parent == NULL && (above->supplied != NULL || !place->is_partial);
}

static void report_change(QfsControl *control, const QfsChange *change, const char *key,
                          const char *old_key) {
  g_autoptr(GHashTable) supplied = index_by_number(change->directories);
  Above above = {.control = control, .supplied = supplied};
  g_autofree char *path = NULL, *old_path = NULL;
  const QfsEventsPlace to = locate(above, key, &path), from = locate(above, old_key, &old_path);
  const gboolean changes_file = !is_in_absent_directory(&above, change, &to);
  if (changes_file || !to.is_partial)
    qfs_events_add_as(control->events, change, &to, &from);
  if (changes_file)
    qfs_watchers_notify(control->watchers, change, &to, &from, find_above, &above);
}

/* Reports a change of a hard-linked file under each of its known names, and under the name that
 * the request used. If the file has further names, the change is lost for those. */
static void report_under_each_name(QfsControl *control, const QfsChange *change) {
  g_auto(GStrv) names =
      control->hooks.names != NULL
          ? control->hooks.names(change->record->key, NAMES_REPORTED_MAX, control->user_data)
          : NULL;
  const char *given = change->old_key;
  guint reported = 0;
  for (char **name = names; name != NULL && *name != NULL; name++, reported++) {
    report_change(control, change, *name, NULL);
    if (g_strcmp0(*name, given) == 0)
      given = NULL;
  }
  if (given != NULL)
    report_change(control, change, given, NULL);
  if (reported + (given != NULL) < change->record->attr.nlink) {
    qfs_events_add_as(control->events, change, QFS_EVENTS_ANYWHERE, QFS_EVENTS_ANYWHERE);
    qfs_watchers_notify(control->watchers, change, QFS_EVENTS_ANYWHERE, QFS_EVENTS_ANYWHERE, NULL,
                        NULL);
  }
}

/* Reports a new hard link, using one of the file's existing names as the link's source. */
static void report_link(QfsControl *control, const QfsChange *change) {
  g_auto(GStrv) names = control->hooks.names != NULL
                            ? control->hooks.names(change->old_key, 1, control->user_data)
                            : NULL;
  gboolean known = names != NULL && names[0] != NULL;
  report_change(control, change, change->record->key, known ? names[0] : change->record->key);
}

void control_engine_changed(const QfsChange *change, gpointer user_data) {
  QfsControl *control = user_data;
  if (control->hooks.acknowledged != NULL)
    control->hooks.acknowledged(change, control->user_data);
  if (is_link_target_key(change->record->key))
    report_under_each_name(control, change);
  else if (change->kind == QFS_CHANGE_LINK && is_link_target_key(change->old_key))
    report_link(control, change);
  else
    report_change(control, change, change->record->key, change->old_key);
}
