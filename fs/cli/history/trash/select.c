/* select.c - selects a removal. See deleted.h. */
#include "cluster/hybrid_clock.h"
#include "fs/cli/history/trash/trash_private.h"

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

void restore_node_free(gpointer data) {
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
QfsRestoreNode *add_node(GPtrArray *nodes, const QfsDeleted *node, const QfsRecord *entry,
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
