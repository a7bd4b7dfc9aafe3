/* deleted.c - arranges the entries of the trash by path, and selects a removal. See deleted.h. */
#include "fs/cli/history/trash/deleted.h"

#include "cluster/hybrid_clock.h"
#include "fs/cli/copy/channel.h"
#include "fs/cli/history/common/copy_file.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/acl.h"
#include "storage/record/opening.h"
#include "storage/record/xattrs.h"

#include <string.h>

const char *const qfs_sidecar_suffixes[QFS_SIDECARS] = {"-journal", "-wal", "-shm"};

static gboolean is_directory(const QfsRecord *record) {
  return record != NULL && record->kind == QFS_KIND_DIRECTORY;
}

static gboolean expires(const QfsRecord *record) {
  gsize len;
  return qfs_xattrs_find(record->xattrs, QFS_XATTR_DEADLINE, &len) != NULL;
}

static gboolean is_range(const QfsRecord *record) {
  return qfs_record_is_loss(record) && record->attr.mtime_ns != 0;
}

/* The UNTIL of a range may be that of the sweep that wrote it. */
static gboolean is_later(const QfsRecord *a, const QfsRecord *b) {
  return is_range(a) || is_range(b) ? qfs_trash_entry_time(a) > qfs_trash_entry_time(b)
                                    : a->seq > b->seq;
}

static GPtrArray *records_new(void) {
  return g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
}

static gint by_until(gconstpointer a, gconstpointer b) {
  const guint64 x = (*(QfsRecord *const *)a)->seq, y = (*(QfsRecord *const *)b)->seq;
  return (x > y) - (x < y);
}

/* ---- The tree ---- */

static gint by_name(gconstpointer a, gconstpointer b, gpointer unused) {
  return strcmp(a, b);
}

static void node_free(gpointer data) {
  QfsDeleted *node = data;
  g_tree_unref(node->children);
  g_ptr_array_unref(node->entries);
  g_ptr_array_unref(node->replaced);
  qfs_record_unref(node->live);
  qfs_record_unref(node->tombstone);
  g_ptr_array_unref(node->losses);
  g_free(node->name);
  g_free(node);
}

static QfsDeleted *child_of(QfsDeleted *parent, const char *name) {
  QfsDeleted *node = parent != NULL ? g_tree_lookup(parent->children, name) : NULL;
  if (node != NULL)
    return node;
  node = g_new(QfsDeleted, 1);
  *node = (QfsDeleted){.parent = parent,
                       .depth = parent != NULL ? parent->depth + 1 : 0,
                       .name = g_strdup(name),
                       .entries = records_new(),
                       .replaced = records_new(),
                       .losses = records_new(),
                       .children = g_tree_new_full(by_name, NULL, NULL, node_free)};
  if (parent != NULL)
    g_tree_insert(parent->children, node->name, node);
  return node;
}

void qfs_deleted_free(QfsDeleted *node) {
  while (node->parent != NULL)
    node = node->parent;
  node_free(node);
}

static gboolean collect(gpointer name, gpointer node, gpointer all) {
  g_ptr_array_add(all, node);
  g_tree_foreach(((QfsDeleted *)node)->children, collect, all);
  return FALSE;
}

GPtrArray *qfs_deleted_all(QfsDeleted *top) {
  GPtrArray *all = g_ptr_array_new();
  collect(NULL, top, all);
  return all;
}

char *qfs_deleted_path(const QfsDeleted *node, const char *root) {
  g_autofree char *above =
      node->parent != NULL ? qfs_deleted_path(node->parent, root) : g_strdup(root);
  return g_build_filename(above, node->name, NULL);
}

const QfsRecord *qfs_deleted_entry(const QfsDeleted *node, guint n) {
  return n >= 1 && n <= node->entries->len ? node->entries->pdata[node->entries->len - n] : NULL;
}

const QfsRecord *qfs_deleted_version(const QfsDeleted *node, guint n) {
  g_autoptr(GPtrArray) all = g_ptr_array_new();
  g_ptr_array_extend(all, node->entries, NULL, NULL);
  g_ptr_array_extend(all, node->replaced, NULL, NULL);
  g_ptr_array_sort(all, by_until);
  return n >= 1 && n <= all->len ? all->pdata[all->len - n] : NULL;
}

const QfsRecord *qfs_deleted_lost(const QfsDeleted *node) {
  const QfsRecord *loss = node->losses->len > 0 ? node->losses->pdata[node->losses->len - 1] : NULL;
  return loss != NULL && (node->entries->len == 0 || is_later(loss, qfs_deleted_entry(node, 1)))
             ? loss
             : NULL;
}

char *qfs_deleted_source(const QfsDeleted *node, const QfsRecord *entry) {
  g_autofree char *key = qfs_history_key_original(entry->key, NULL);
  const gboolean is_linked_value = qfs_trash_entry_is_replaced(entry) && entry->attr.nlink > 0;
  return qfs_trash_name(is_linked_value ? entry->number : qfs_key_dir(key), entry->seq);
}

CliFile qfs_deleted_find(const CliStore *store, const QfsDeleted *node, const QfsRecord *version) {
  g_autofree char *source = version != node->live ? qfs_deleted_source(node, version) : NULL,
                  *path = source != NULL ? g_build_filename(QFS_AT_NAME, source, node->name, NULL)
                                         : qfs_deleted_path(node, "");
  return cli_file_of(source != NULL ? cli_open_control(store, path, O_PATH | O_NOFOLLOW)
                                    : cli_open_below(store->root, path, O_PATH | O_NOFOLLOW));
}

static guint64 directory_of(const QfsRecord *row) {
  g_autofree char *key = qfs_history_key_original(row->key, NULL);
  return MAX(qfs_key_dir(key != NULL ? key : row->key), QFS_ROOT_NUMBER);
}

/* Returns a new array that borrows those of `entries` which were in the directory `number`. Only they
 * compete for the places of their name. */
static GPtrArray *entries_in(const GPtrArray *entries, guint64 number) {
  GPtrArray *found = g_ptr_array_new();
  for (guint i = 0; i < entries->len; i++)
    if (directory_of(entries->pdata[i]) == number)
      g_ptr_array_add(found, entries->pdata[i]);
  return found;
}

/* Returns the directory of `parent` in which `entry` was deleted, or NULL if it has another path or
 * has left the trash. This also ends the cycles that can result when a number moves between paths. */
static const QfsRecord *home_of(const QfsDeleted *parent, const QfsRecord *entry) {
  const guint64 number = directory_of(entry);
  for (guint i = 0; i <= parent->entries->len; i++) {
    const QfsRecord *home = i < parent->entries->len ? parent->entries->pdata[i] : parent->live;
    if (is_directory(home) && home->number == number &&
        (home == parent->live || entry->seq < home->seq))
      return entry->seq > home->inherited_until ? home : NULL;
  }
  return NULL;
}

/* ---- Loading ---- */

typedef struct {
  const CliStore *store;
  CopyChannel *channel;
  /* Maps the number of each hard-linked file to an array of its replaced values. */
  GHashTable *linked_values;
  gboolean has_linked_values; /* They are loaded when the first hard link is found. */
  gboolean keeps_directories; /* They stay in the tree even without a deletion below them. */
} Loader;

/* The listing of one of the directories that have had the path `node`. */
typedef struct {
  Loader *loader;
  QfsDeleted *node;
  const QfsRecord *directory; /* node->live, or one of its entries. */
  const char *only;           /* The only name that is wanted, or NULL. */
  GPtrArray *links;           /* The current and deleted hard links that it has found. */
} Listing;

/* Treats the surplus entries as the next sweep will. A surplus directory stays, because it leads to
 * its files until then. */
static void take_entry(const Listing *listing, const char *name, QfsRecord *entry) {
  if (!is_range(entry) && home_of(listing->node, entry) == NULL)
    return;
  QfsDeleted *child = child_of(listing->node, name);
  GPtrArray *entries = qfs_record_is_loss(entry)            ? child->losses
                       : qfs_trash_entry_is_replaced(entry) ? child->replaced
                                                            : child->entries;
  g_ptr_array_add(entries, qfs_record_ref(entry));
  if (entries->len > 1 && is_later(entries->pdata[entries->len - 2], entry))
    g_ptr_array_sort(entries, by_until);
  child->was_directory |= is_directory(entry);
  if (entries->len > QFS_TRASH_PER_NAME &&
      (entries == child->replaced || (entries == child->entries && !child->was_directory))) {
    g_autoptr(GPtrArray) rivals = entries_in(entries, directory_of(entry));
    QfsRecord *surplus = qfs_trash_entry_take_surplus(rivals);
    if (surplus != NULL && qfs_surplus_leaves_loss(surplus, name, rivals)) {
      g_ptr_array_add(child->losses, qfs_loss_new(surplus));
      g_ptr_array_sort(child->losses, by_until);
    }
    g_ptr_array_remove(entries, surplus);
  }
}

/* Returns FALSE if the listing has passed the only name that is wanted. */
static gboolean take_row(const Listing *listing, QfsRecord *row) {
  g_autofree char *original = qfs_history_key_original(row->key, &row->seq);
  const char *name = qfs_key_name(original != NULL ? original : row->key);
  const int order = listing->only != NULL ? strcmp(name, listing->only) : 0;
  if (order != 0 || !(qfs_name_is_valid(name, NULL) || qfs_name_is_range(name)))
    return order <= 0;
  if (listing->only == NULL && g_str_has_prefix(name, QFS_DRAFT_PREFIX))
    return TRUE; /* A discarded draft must not pass for the user's last removal. */
  if (qfs_record_is_link(row) && (original != NULL ? qfs_record_is_trash_entry(row)
                                                   : listing->directory == listing->node->live))
    g_ptr_array_add(listing->links, qfs_record_ref(row));
  if (original != NULL && (qfs_record_is_trash_entry(row) || qfs_record_is_loss(row)))
    take_entry(listing, name, row);
  else if (original == NULL && qfs_record_exists(row) && listing->directory == listing->node->live)
    child_of(listing->node, name)->live = qfs_record_ref(row);
  else if (original == NULL && !qfs_record_exists(row) &&
           child_of(listing->node, name)->tombstone == NULL)
    child_of(listing->node, name)->tombstone = qfs_record_ref(row);
  return TRUE;
}

typedef gboolean (*TakeRow)(const Listing *listing, QfsRecord *row);

static gboolean list_after(const Listing *listing, const char *key, TakeRow take, GError **error) {
  gsize dir_len;
  const char *name;
  qfs_key_split(key, &dir_len, &name);
  g_autofree char *dir = g_strndup(key, dir_len), *after = g_strdup(name);
  for (;;) {
    const QfsRpcMessage request = {.verb = QFS_VERB_LIST, .key = dir, .key2 = after};
    g_autoptr(QfsRpcMessage) page = copy_channel_call(listing->loader->channel, request, error);
    for (guint i = 0; page != NULL && i < page->records->len; i++)
      if (!take(listing, page->records->pdata[i]))
        return TRUE;
    if (page == NULL || !page->find.has_more)
      return page != NULL;
    g_free(after);
    after =
        g_strdup(qfs_key_name(((QfsRecord *)page->records->pdata[page->records->len - 1])->key));
  }
}

static gboolean take_linked_value(const Listing *listing, QfsRecord *row) {
  if (!qfs_trash_entry_is_replaced(row))
    return TRUE;
  g_free(qfs_history_key_original(row->key, &row->seq));
  GPtrArray *values = g_hash_table_lookup(listing->loader->linked_values, &row->number);
  if (values == NULL) {
    values = records_new();
    g_hash_table_insert(listing->loader->linked_values, &row->number, values);
  }
  g_ptr_array_add(values, qfs_record_ref(row));
  return TRUE;
}

static gboolean has_same_until(gconstpointer a, gconstpointer b) {
  return by_until(&a, &b) == 0;
}

/* Gives the name `link` the values that its file lost before that name was deleted. */
static void take_values_of_link(const Listing *listing, const QfsRecord *link) {
  const GPtrArray *values = g_hash_table_lookup(listing->loader->linked_values, &link->number);
  g_autofree char *original = qfs_history_key_original(link->key, NULL);
  const char *key = original != NULL ? original : link->key, *name = qfs_key_name(key);
  for (guint i = 0; values != NULL && i < values->len; i++) {
    g_autoptr(QfsRecord) value = qfs_record_copy(values->pdata[i]);
    g_free(value->key);
    value->key = qfs_history_key(key, value->seq);
    value->attr.nlink = 1; /* For qfs_deleted_source; link counts do not pass the channel. */
    if ((original == NULL || value->seq < link->seq) &&
        !g_ptr_array_find_with_equal_func(child_of(listing->node, name)->replaced, value,
                                          has_same_until, NULL))
      take_entry(listing, name, value);
  }
}

static gboolean take_linked_values(const Listing *listing, GError **error) {
  Loader *loader = listing->loader;
  if (listing->links->len > 0 && !loader->has_linked_values) {
    loader->has_linked_values = TRUE;
    g_autofree char *first = qfs_history_key(QFS_LINK_DIR "/", 0);
    if (!list_after(listing, first, take_linked_value, error))
      return FALSE;
  }
  for (guint i = 0; i < listing->links->len; i++)
    take_values_of_link(listing, listing->links->pdata[i]);
  return TRUE;
}

static gboolean list_directory(const Listing *listing, GError **error) {
  g_autofree char *key = qfs_key_in(listing->directory->number,
                                    listing->only != NULL ? listing->only : ""),
                  *history_key = qfs_history_key(key, 0);
  if (listing->only != NULL) { /* Start shortly before the name. */
    char *last = key + strlen(key) - 1;
    *last = (char)(*last - (*last - 1 == '/' ? 2 : 1));
  }
  return list_after(listing, history_key, take_row, error) &&
         list_after(listing, key, take_row, error) && take_linked_values(listing, error);
}

/* Lists each directory that has had the node's path, newest first. */
static gboolean load_children(Loader *loader, QfsDeleted *node, const char *only, GError **error) {
  g_autoptr(GHashTable) listed = g_hash_table_new(g_int64_hash, g_int64_equal);
  for (guint n = 0; n <= node->entries->len; n++) {
    g_autoptr(GPtrArray) links = records_new();
    const Listing listing = {loader, node, n == 0 ? node->live : qfs_deleted_entry(node, n), only,
                             links};
    if (is_directory(listing.directory) &&
        g_hash_table_add(listed, (gpointer)&listing.directory->number) &&
        !list_directory(&listing, error))
      return FALSE;
  }
  return TRUE;
}

static gboolean has_sqlite_header(const Loader *loader, const QfsDeleted *node,
                                  const QfsRecord *version) {
  if (version == NULL || is_directory(version))
    return FALSE;
  g_auto(CliFile) file = qfs_deleted_find(loader->store, node, version);
  return file.error == ENOENT || cli_file_is_database(&file);
}

static gboolean is_database(const Loader *loader, const QfsDeleted *node) {
  const QfsRecord *version;
  for (guint n = 1; (version = qfs_deleted_version(node, n)) != NULL; n++)
    if (has_sqlite_header(loader, node, version))
      return TRUE;
  return has_sqlite_header(loader, node, node->live);
}

/* Connects `node` with those of its loaded siblings that are its sidecars, unless both are intact. */
static void find_sidecars(const Loader *loader, QfsDeleted *node) {
  gboolean has_header = FALSE;
  for (QfsSidecar kind = 0; kind < QFS_SIDECARS; kind++) {
    g_autofree char *name = g_strconcat(node->name, qfs_sidecar_suffixes[kind], NULL);
    QfsDeleted *sibling = g_tree_lookup(node->parent->children, name);
    if (sibling == NULL ||
        (sibling->entries->len + sibling->losses->len == 0 &&
         (sibling->live == NULL || qfs_deleted_version(node, 1) == NULL)) ||
        is_directory(sibling->live) || is_directory(qfs_deleted_entry(sibling, 1)))
      continue;
    if (!has_header && !(has_header = is_database(loader, node)))
      return;
    sibling->is_sidecar = TRUE;
    node->sidecars[kind] = sibling;
  }
}

/* Loads the sidecars of the named path, which lie outside its tree. */
static gboolean load_sidecars(Loader *loader, QfsDeleted *top, GError **error) {
  if (qfs_deleted_version(top, 1) == NULL || !(top->is_database = is_database(loader, top)))
    return TRUE;
  for (QfsSidecar kind = 0; kind < QFS_SIDECARS; kind++) {
    g_autofree char *name = g_strconcat(top->name, qfs_sidecar_suffixes[kind], NULL);
    if (qfs_name_is_valid(name, NULL) && !load_children(loader, top->parent, name, error))
      return FALSE;
  }
  find_sidecars(loader, top);
  return TRUE;
}

static gboolean load_tree(Loader *loader, QfsDeleted *node, GError **error) {
  g_autoptr(GPtrArray) intact = g_ptr_array_new();
  if (!load_children(loader, node, NULL, error))
    return FALSE;
  if (node->depth > CLI_DEPTH_MAX && g_tree_nnodes(node->children) > 0) {
    g_set_error_literal(error, QFS_COPY_ERROR, QFS_ETOODEEP, "the tree is too deep");
    return FALSE;
  }
  for (GTreeNode *at = g_tree_node_first(node->children); at != NULL; at = g_tree_node_next(at)) {
    QfsDeleted *child = g_tree_node_value(at);
    if (!load_tree(loader, child, error))
      return FALSE;
    find_sidecars(loader, child);
    if (child->entries->len + child->replaced->len + child->losses->len == 0 &&
        g_tree_nnodes(child->children) == 0 && !child->is_sidecar &&
        !(loader->keeps_directories && is_directory(child->live)))
      g_ptr_array_add(intact, child->name);
  }
  for (guint i = 0; i < intact->len; i++)
    g_tree_remove(node->children, intact->pdata[i]);
  return TRUE;
}

/* Loads the ranges that may cover `top` from outside its tree. */
static gboolean load_ranges(Loader *loader, QfsDeleted *root, QfsDeleted *top, GError **error) {
  if (top->is_database && !load_children(loader, top->parent, QFS_RANGE_OF_DIRECTORY, error))
    return FALSE;
  return top == root || load_children(loader, root, QFS_RANGE_OF_STORE, error);
}

QfsDeleted *qfs_deleted_load(const CliHistory *history, QfsLoad extent) {
  g_autoptr(GError) error = NULL;
  g_autoptr(CopyChannel) channel = copy_channel_open(history->store, FALSE, &error);
  g_autoptr(GHashTable) linked_values =
      g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, (GDestroyNotify)g_ptr_array_unref);
  Loader loader = {history->store, channel, linked_values, FALSE, extent == QFS_LOAD_DIRECTORIES};
  g_auto(GStrv) way = g_strsplit(history->key, "/", -1);
  g_autoptr(QfsDeleted) node = child_of(NULL, "");
  QfsDeleted *root = node;
  node->live = qfs_record_new("");
  node->live->kind = QFS_KIND_DIRECTORY;
  node->live->number = QFS_ROOT_NUMBER;
  for (char **name = way;
       *name != NULL && channel != NULL && load_children(&loader, node, *name, &error); name++)
    node = child_of(node, *name);
  if (error == NULL && (extent < QFS_LOAD_TREE || load_tree(&loader, node, &error)) &&
      (extent < QFS_LOAD_SIDECARS ||
       (load_sidecars(&loader, node, &error) && load_ranges(&loader, root, node, &error))))
    return g_steal_pointer(&node);
  cli_history_fail(history, history->path, error->code);
  return NULL;
}

/* ---- The file of a name at a moment ---- */

gboolean qfs_deleted_is_missing(const QfsDeleted *node) {
  return node->live == NULL ||
         (!is_directory(node->live) && node->was_directory && g_tree_nnodes(node->children) > 0);
}

/* Entries without a process, as version 0.9 writes them over etcd, show a rename only by their times. */
gboolean qfs_deleted_was_renamed_over(const QfsDeleted *node, guint i) {
  const QfsRecord *entry = node->entries->pdata[i],
                  *next = i + 1 < node->entries->len ? node->entries->pdata[i + 1] : node->live;
  if (is_directory(entry) || is_directory(next))
    return FALSE;
  if (qfs_trash_entry_process(entry) != 0)
    return qfs_trash_entry_process(entry) == QFS_PROCESS_RENAME;
  return next != NULL && directory_of(next) == directory_of(entry) &&
         next->attr.btime_ns < qfs_trash_entry_time(entry);
}

/* A birth after the deletion was dated by another clock, and proves nothing. */
gint64 qfs_deleted_named_ns(const QfsDeleted *node, guint i) {
  const QfsRecord *entry = node->entries->pdata[i];
  return entry->attr.btime_ns > qfs_trash_entry_time(entry) ||
                 (i > 0 && qfs_deleted_was_renamed_over(node, i - 1))
             ? 0
             : MAX(entry->attr.btime_ns, 0);
}

/* ---- Selecting the files ---- */

typedef struct {
  const QfsDeleted *top;
  const QfsRecord *first; /* The deletion that names the moment, or NULL to select everything. */
  gint64 time_ns;         /* Its time, or 0. */
  gboolean in_place;
  QfsRemoval result;
} Selection;

/* A loss has no process, so one shortly before the moment counts too. */
static gboolean affects(const Selection *selection, const QfsRecord *loss) {
  if (qfs_is_expiry_mark(loss))
    return selection->first != NULL && selection->time_ns <= qfs_trash_entry_time(loss) &&
           (loss->attr.btime_ns == 1 || selection->first->attr.btime_ns <= loss->attr.btime_ns);
  return qfs_trash_entry_time(loss) > selection->time_ns - QFS_REMOVAL_PAUSE_NS;
}

/* Returns the oldest entry that existed at `time_ns`, or NULL. A returning directory brings only its own. */
static const QfsRecord *entry_at(const QfsDeleted *node, gint64 time_ns) {
  const QfsRecord *home = node->parent->chosen;
  for (guint i = 0; i < node->entries->len; i++) {
    const QfsRecord *entry = node->entries->pdata[i];
    if (time_ns <= qfs_trash_entry_time(entry) && qfs_deleted_named_ns(node, i) <= time_ns &&
        (home == NULL || home == home_of(node->parent, entry)))
      return entry;
  }
  return NULL;
}

/* Returns TRUE if the lost file may have had its name at the moment, and not `entry`, which may be NULL. */
static gboolean may_have_existed(const Selection *selection, const QfsRecord *loss,
                                 const QfsRecord *entry) {
  return (is_range(loss) || loss->attr.btime_ns <= selection->time_ns) &&
         (entry == NULL ||
          (is_later(entry, loss) && qfs_trash_entry_time(loss) >= selection->time_ns));
}

/* A file that was renamed over may leave no loss when later ones displace it. Returns TRUE if `entry` may
 * have got its name after `time_ns`, when such a file had it. A rename sets the ctime. */
static gboolean may_follow_displaced(const QfsDeleted *node, const QfsRecord *entry,
                                     gint64 time_ns) {
  const QfsAttr *attr = &entry->attr;
  if (is_directory(entry) || node->entries->len < QFS_TRASH_PER_NAME || attr->ctime_ns <= time_ns ||
      MAX(attr->btime_ns, attr->ctime_ns) > qfs_trash_entry_time(entry))
    return FALSE;
  gboolean is_saved_by_rename = FALSE;
  for (guint i = 0; i < node->entries->len; i++) {
    if (!qfs_deleted_was_renamed_over(node, i))
      continue;
    const gint64 renamed_ns = qfs_trash_entry_time(node->entries->pdata[i]);
    if (attr->btime_ns <= renamed_ns && renamed_ns <= time_ns)
      return FALSE; /* It is the file of that rename. */
    /* Earlier renames say nothing about a file that existed at the moment. */
    is_saved_by_rename |= renamed_ns > time_ns || attr->btime_ns > time_ns;
  }
  return is_saved_by_rename;
}

/* Returns TRUE if `entry` was created after `time_ns`. A birth after the deletion proves nothing. */
static gboolean is_born_after(const QfsRecord *entry, gint64 time_ns) {
  return entry->attr.btime_ns > time_ns && entry->attr.btime_ns <= qfs_trash_entry_time(entry);
}

/* Returns the entry to restore at `node`, or NULL, and notes if the trash may have lost it. */
static const QfsRecord *choose_entry(Selection *selection, QfsDeleted *node) {
  const QfsRecord *first = selection->first;
  if (node == selection->top &&
      (qfs_trash_entry_is_replaced(first) || g_ptr_array_find(node->entries, first, NULL)))
    return first;
  const gboolean is_missing = qfs_deleted_is_missing(node);
  const QfsRecord *entry = first != NULL ? entry_at(node, selection->time_ns)
                           : is_missing && qfs_deleted_lost(node) == NULL
                               ? qfs_deleted_entry(node, 1)
                               : NULL;
  if (first != NULL && entry != NULL && (is_missing || !selection->in_place) &&
      may_follow_displaced(node, entry, selection->time_ns)) {
    g_ptr_array_add(selection->result.lost, node);
    return NULL;
  }
  if (first != NULL && entry != NULL && is_born_after(entry, selection->time_ns))
    entry = NULL;
  for (guint i = 0; i < node->losses->len; i++) {
    const QfsRecord *loss = node->losses->pdata[i];
    const gboolean is_needed = first != NULL
                                   ? may_have_existed(selection, loss, entry)
                                   : S_ISDIR(loss->attr.mode) || (is_missing && entry == NULL);
    if (is_needed && affects(selection, loss)) {
      g_ptr_array_add(selection->result.lost, node);
      break;
    }
  }
  return entry;
}

static QfsProtection protection_of(const QfsRecord *directory) {
  QfsProtection protection = {directory->attr.uid, directory->attr.gid, directory->attr.mode, NULL,
                              0};
  protection.acl = qfs_xattrs_find(directory->xattrs, QFS_XATTR_ACCESS_ACL, &protection.acl_len);
  return protection;
}

static gboolean grants_no_more(const QfsRecord *directory, const QfsRecord *original) {
  const QfsProtection now = protection_of(directory), before = protection_of(original);
  return qfs_protection_grants_no_more(&now, &before);
}

/* Returns TRUE if `file` needs no private `directory` above it. A directory that stays in place is judged
 * by its entries. */
static gboolean protects_itself(const QfsRecord *file, const QfsRecord *directory) {
  return is_directory(file) || ((file->attr.mode & (S_IRWXG | S_IRWXO)) == 0 &&
                                (file->attr.uid == 0 || file->attr.uid == directory->attr.uid));
}

/* Returns TRUE if a deleted directory above `entry` gives way to one that grants more, or if a
 * directory has been opened to users who could then read a deleted or replaced file. */
static gboolean is_exposed(const Selection *selection, const QfsDeleted *node,
                           const QfsRecord *entry) {
  const QfsRecord *file = entry;
  const gboolean needs_cover = node->live == NULL || !selection->in_place;
  for (const QfsDeleted *below = node, *above = node->parent;
       above != NULL && above->destination != NULL; below = above, above = above->parent) {
    const gboolean is_below_live = entry != file && entry == below->live;
    entry = is_below_live ? above->live : home_of(above, entry);
    if (!is_below_live && entry != above->destination && !grants_no_more(above->destination, entry))
      return TRUE;
    if ((needs_cover || !protects_itself(file, entry)) &&
        qfs_was_opened_since(entry, qfs_trash_entry_time(file)))
      return TRUE;
  }
  return FALSE;
}

static void restore_node_free(gpointer data) {
  QfsRestoreNode *node = data;
  g_free(node->source);
  g_clear_pointer(&node->children, g_ptr_array_unref);
  g_clear_pointer(&node->sidecars, g_ptr_array_unref);
  g_free(node);
}

static guint64 ino_of(const QfsRecord *directory) {
  return directory->attr.own_number != 0 ? directory->attr.own_number : directory->number;
}

/* Adds `entry`, or the current file if that is NULL, and returns the new node, borrowed. Takes
 * ownership of `children`, which may be NULL for a sidecar. */
static QfsRestoreNode *add_node(GPtrArray *nodes, const QfsDeleted *node, const QfsRecord *entry,
                                GPtrArray *children) {
  const QfsRestoreNode added = {
      .origin = node,
      .entry = entry,
      .source = entry != NULL ? qfs_deleted_source(node, entry) : NULL,
      .link = qfs_record_is_link(entry) ? entry->number : 0,
      .ino = entry == NULL && is_directory(node->live) ? ino_of(node->live) : 0,
      .children = children};
  g_ptr_array_add(nodes, g_memdup2(&added, sizeof added));
  return nodes->pdata[nodes->len - 1];
}

/* Returns TRUE if `deletion`, which precedes that of `database`, may be a part of the same removal. */
static gboolean went_just_before(const Selection *selection, const QfsRecord *deletion,
                                 const QfsRecord *database) {
  const gint64 start_ns =
      selection->first != NULL ? selection->time_ns : qfs_trash_entry_time(database);
  return qfs_trash_entry_time(deletion) > start_ns - QFS_REMOVAL_PAUSE_NS;
}

/* Returns TRUE if the sidecar that ended with `deletion` must return with the entry `database`. */
static gboolean belongs_to(const Selection *selection, QfsSidecar kind, const QfsRecord *deletion,
                           const QfsRecord *database) {
  /* Deleting a journal commits its transaction. The mtime of the database would miss a backup that `cp -p`
   * has written over it. */
  return is_later(deletion, database) ||
         (kind != QFS_SIDECAR_JOURNAL && went_just_before(selection, deletion, database) &&
          database->attr.ctime_ns <= qfs_trash_entry_time(deletion));
}

/* Returns the entry or the current file of a sidecar that must return with the entry `database`, or
 * NULL. Notes if the trash may lack the right one. */
static const QfsRecord *choose_sidecar(Selection *selection, QfsSidecar kind, QfsDeleted *sidecar,
                                       const QfsRecord *database) {
  const guint64 number = directory_of(database);
  const gint64 time_ns = qfs_trash_entry_time(database);
  g_autoptr(GPtrArray) entries = entries_in(sidecar->entries, number),
                       losses = entries_in(sidecar->losses, number);
  const QfsRecord *entry = NULL, *live = sidecar->live;
  for (guint i = 0; i < entries->len; i++) {
    const QfsRecord *other = entries->pdata[i];
    if (!is_directory(other) && other->attr.btime_ns <= time_ns)
      entry = other;
  }
  if (entry != NULL && is_later(entry, database))
    return entry;
  const gboolean has_stayed =
      live != NULL && live->attr.btime_ns <= time_ns && directory_of(live) == number;
  if (has_stayed && live->attr.ctime_ns <= time_ns)
    return live;
  /* A process that deletes a journal and then its database has probably committed nothing. */
  gboolean is_lost =
      has_stayed || (kind == QFS_SIDECAR_JOURNAL && entry != NULL && entry->attr.size > 0 &&
                     qfs_trash_entry_process(entry) == qfs_trash_entry_process(database) &&
                     went_just_before(selection, entry, database));
  for (guint i = 0; i < losses->len; i++)
    is_lost |= ((const QfsRecord *)losses->pdata[i])->attr.btime_ns <= time_ns &&
               (entry == NULL || is_later(losses->pdata[i], entry)) &&
               belongs_to(selection, kind, losses->pdata[i], database);
  if (kind != QFS_SIDECAR_SHM && is_lost) /* SQLite rebuilds the index. */
    g_ptr_array_add(selection->result.uncertain, sidecar);
  /* The database's own program may have gone on writing to it. A copy puts no original at risk. */
  if (has_stayed && !selection->in_place)
    return live;
  return !is_lost && entry != NULL && belongs_to(selection, kind, entry, database) ? entry : NULL;
}

/* Returns a new array of the sidecars that return with the selected `entry` of `node`, or NULL. The
 * named database gets them even if it exists, because `restore` replaces it. */
static GPtrArray *select_sidecars(Selection *selection, const QfsDeleted *node,
                                  const QfsRecord *entry) {
  if (entry == NULL || is_directory(entry) ||
      (selection->in_place && !node->is_database && (node->live != NULL || expires(entry))))
    return NULL;
  GPtrArray *nodes = NULL;
  for (QfsSidecar kind = 0; kind < QFS_SIDECARS; kind++) {
    QfsDeleted *sidecar = node->sidecars[kind];
    const QfsRecord *file =
        sidecar != NULL ? choose_sidecar(selection, kind, sidecar, entry) : NULL;
    if (file == NULL)
      continue;
    g_hash_table_add(selection->result.sidecars, sidecar);
    if (file != sidecar->live && is_exposed(selection, sidecar, file)) {
      g_ptr_array_add(selection->result.exposed, sidecar);
    } else {
      nodes = nodes != NULL ? nodes : g_ptr_array_new_with_free_func(restore_node_free);
      add_node(nodes, sidecar, file != sidecar->live ? file : NULL, NULL);
    }
  }
  return nodes;
}

/* Notes a missing sidecar unless its database, which sorts before it, has selected it. */
static void withhold(QfsRemoval *removal, const QfsDeleted *sidecar) {
  if (sidecar->live == NULL && qfs_deleted_lost(sidecar) == NULL &&
      !g_hash_table_contains(removal->sidecars, sidecar))
    add_node(removal->withheld, sidecar, qfs_deleted_entry(sidecar, 1), NULL);
}

/* Returns TRUE if the name `node` is free, and no tombstone proves that its removal has made `entry`. A
 * rename removes a name without making an entry. */
static gboolean may_have_left_later(const QfsDeleted *node, const QfsRecord *entry) {
  return node->live == NULL && entry != NULL &&
         (node->tombstone == NULL || node->tombstone->attr.ctime_ns != qfs_trash_entry_time(entry));
}

gboolean qfs_deleted_may_be_foreign(const QfsDeleted *node, const QfsRecord *entry) {
  guint64 floor = 0;
  for (const QfsDeleted *above = node->parent; above != NULL; above = above->parent)
    for (guint n = above->is_undeleted ? 1 : 0; n <= above->entries->len; n++) {
      const QfsRecord *record = n == 0 ? above->live : qfs_deleted_entry(above, n);
      if (n > 0 && record->kind == QFS_KIND_SYMLINK && record->seq > entry->seq)
        return TRUE; /* The path has led elsewhere since. */
      floor = MAX(floor, is_directory(record) ? record->digest : 0);
    }
  const QfsRecord *last = node->live != NULL ? node->live : node->tombstone;
  /* A timestamp over an hour after the entry may have been chosen by a user, and proves nothing. */
  const gint64 limit_ms = (qfs_trash_entry_time(entry) / 1000 + G_TIME_SPAN_HOUR) / 1000;
  return floor != 0 && (last == NULL || last->timestamp < floor ||
                        (gint64)(last->timestamp >> QFS_CLOCK_MS_SHIFT) > limit_ms);
}

static void select_node(Selection *selection, QfsDeleted *node, GPtrArray *nodes);

static void select_children(Selection *selection, QfsDeleted *node, GPtrArray *nodes) {
  for (GTreeNode *at = g_tree_node_first(node->children); at != NULL; at = g_tree_node_next(at))
    select_node(selection, g_tree_node_value(at), nodes);
}

static void select_node(Selection *selection, QfsDeleted *node, GPtrArray *nodes) {
  if (node->is_sidecar) {
    withhold(&selection->result, node);
    return;
  }
  const QfsRecord *entry = choose_entry(selection, node), *newest = qfs_deleted_entry(node, 1);
  /* --into creates the directory, and so can give it the protection of the deleted one. */
  if (selection->first == NULL && is_directory(node->live) && is_directory(newest) &&
      !grants_no_more(node->live, newest))
    entry = newest;
  if (entry != NULL && is_exposed(selection, node, entry)) {
    if (!selection->in_place || node->live == NULL) {
      g_ptr_array_add(selection->result.exposed, node);
      return;
    }
    entry = NULL;
  }
  node->chosen = entry;
  selection->result.may_be_outdated |= may_have_left_later(node, entry);
  if (entry != NULL && (node->live == NULL || !selection->in_place))
    selection->result.may_be_outdated |= qfs_deleted_may_be_foreign(node, entry);
  node->destination =
      entry == NULL || (selection->in_place && is_directory(node->live)) ? node->live : entry;
  g_autoptr(GPtrArray) children = g_ptr_array_new_with_free_func(restore_node_free);
  if (is_directory(entry != NULL ? entry : node->live))
    select_children(selection, node, children);
  if (entry != NULL || children->len > 0)
    add_node(nodes, node, entry, g_steal_pointer(&children))->sidecars =
        select_sidecars(selection, node, entry);
}

/* Chooses the current directory for each ancestor of `top`, or else the last deleted one. */
static void choose_ancestors(QfsDeleted *top) {
  for (QfsDeleted *above = top->parent; above != NULL; above = above->parent) {
    above->destination = above->live;
    for (guint n = above->entries->len; n > 0 && !is_directory(above->live); n--)
      if (is_directory(qfs_deleted_entry(above, n)))
        above->destination = qfs_deleted_entry(above, n);
  }
}

static void add_ancestors(QfsRemoval *removal, const QfsDeleted *top) {
  for (const QfsDeleted *above = top->parent; above->parent != NULL; above = above->parent) {
    const QfsRecord *entry = above->destination != above->live ? above->destination : NULL;
    GPtrArray *children = removal->nodes;
    removal->nodes = g_ptr_array_new_with_free_func(restore_node_free);
    add_node(removal->nodes, above, entry, children);
  }
}

/* Returns TRUE if `range` may stand for a deletion of the file `top` after the selected last entry. A range
 * that summarizes losses cannot (cluster/trash_losses.h). */
static gboolean may_hide_last(const Selection *selection, const QfsDeleted *top,
                              const QfsRecord *range) {
  const QfsRecord *last = qfs_deleted_entry(top, 1);
  return (qfs_is_expiry_mark(range) || qfs_is_advance_range(range)) && top->live == NULL &&
         last != NULL && !is_directory(last) &&
         (selection->first == NULL || selection->first == last) && last->seq <= range->seq;
}

/* Notes the ranges outside the tree that may stand for a part of it. */
static void note_losses_above(Selection *selection, const QfsDeleted *top) {
  const gboolean has_parts = top->was_directory || is_directory(top->live) || top->is_database;
  for (QfsDeleted *above = top->parent; above != NULL; above = above->parent) {
    QfsDeleted *const nodes[] = {g_tree_lookup(above->children, QFS_RANGE_OF_DIRECTORY),
                                 g_tree_lookup(above->children, QFS_RANGE_OF_STORE)};
    for (guint i = 0; i < G_N_ELEMENTS(nodes); i++)
      for (guint k = 0; nodes[i] != NULL && k < nodes[i]->losses->len; k++) {
        const QfsRecord *loss = nodes[i]->losses->pdata[k];
        if (!affects(selection, loss))
          continue;
        selection->result.may_be_outdated |= may_hide_last(selection, top, loss);
        if (has_parts && !g_ptr_array_find(selection->result.lost, nodes[i], NULL))
          g_ptr_array_add(selection->result.lost, nodes[i]);
      }
  }
}

QfsRemoval qfs_deleted_select(QfsDeleted *top, const QfsRecord *first, gboolean in_place) {
  Selection selection = {.top = top,
                         .first = first,
                         .time_ns = first != NULL ? qfs_trash_entry_time(first) : 0,
                         .in_place = in_place,
                         .result = {.nodes = g_ptr_array_new_with_free_func(restore_node_free),
                                    .lost = g_ptr_array_new(),
                                    .uncertain = g_ptr_array_new(),
                                    .exposed = g_ptr_array_new(),
                                    .withheld = g_ptr_array_new_with_free_func(restore_node_free),
                                    .sidecars = g_hash_table_new(NULL, NULL)}};
  if (in_place)
    choose_ancestors(top);
  selection.result.may_be_outdated = may_have_left_later(top, qfs_deleted_entry(top, 1));
  for (const QfsDeleted *above = top->parent; above != NULL; above = above->parent)
    selection.result.may_be_outdated |= may_have_left_later(above, qfs_deleted_entry(above, 1));
  note_losses_above(&selection, top);
  (top->parent != NULL ? select_node : select_children)(&selection, top, selection.result.nodes);
  for (QfsSidecar kind = 0; kind < QFS_SIDECARS; kind++)
    if (top->sidecars[kind] != NULL)
      withhold(&selection.result, top->sidecars[kind]);
  if (in_place && top->parent != NULL && selection.result.nodes->len > 0)
    add_ancestors(&selection.result, top);
  return selection.result;
}

void qfs_removal_clear(QfsRemoval *removal) {
  g_ptr_array_unref(removal->nodes);
  g_ptr_array_unref(removal->lost);
  g_ptr_array_unref(removal->uncertain);
  g_ptr_array_unref(removal->exposed);
  g_ptr_array_unref(removal->withheld);
  g_hash_table_unref(removal->sidecars);
}
