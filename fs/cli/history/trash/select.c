/* select.c - selects the entry of each name. select.h lists the rules. */
#include "fs/cli/history/trash/select_private.h"

/* ---- The result ---- */

static void restore_node_free(gpointer data) {
  QfsRestoreNode *node = data;
  g_free(node->source);
  g_clear_pointer(&node->children, g_ptr_array_unref);
  g_clear_pointer(&node->sidecars, g_ptr_array_unref);
  g_free(node);
}

GPtrArray *qfs_restore_nodes_new(void) {
  return g_ptr_array_new_with_free_func(restore_node_free);
}

static guint64 ino_of(const QfsRecord *directory) {
  return directory->attr.own_number != 0 ? directory->attr.own_number : directory->number;
}

QfsRestoreNode *qfs_restore_nodes_add(GPtrArray *nodes, const QfsDeleted *node,
                                      const QfsTrashRow *entry) {
  QfsRestoreNode *added = g_new(QfsRestoreNode, 1);
  *added = (QfsRestoreNode){.origin = node, .entry = entry};
  if (entry != NULL) {
    g_assert(!qfs_trash_row_is_loss(entry));
    added->source = qfs_trash_row_name(entry);
    added->link = qfs_record_is_link(entry->file) ? entry->file->number : 0;
  } else if (qfs_deleted_has_live_directory(node)) {
    added->ino = ino_of(node->live);
  }
  g_ptr_array_add(nodes, added);
  return added;
}

void qfs_removal_clear(QfsRemoval *removal) {
  g_ptr_array_unref(removal->nodes);
  g_ptr_array_unref(removal->lost);
  g_ptr_array_unref(removal->uncertain);
  g_ptr_array_unref(removal->exposed);
  g_ptr_array_unref(removal->withheld);
  g_hash_table_unref(removal->sidecars);
}

/* ---- Losses ---- */

/* Returns TRUE if `loss` is recent enough to stand for a part of the selected removal. */
static gboolean affects(const Selection *selection, const QfsTrashRow *loss) {
  if (loss->kind == QFS_ROW_EXPIRY_MARK) {
    /* A file that was born after the expired deletion is not a part of the same removal. */
    return selection->first != NULL && selection->point_ns <= loss->time_ns &&
           selection->first->born_ns <= loss->expired_ns;
  }
  /* A loss has no process, so one shortly before the restore point counts too. */
  return loss->time_ns > selection->point_ns - QFS_REMOVAL_PAUSE_NS;
}

/* Returns TRUE if the lost file may have had its name at the restore point, and not `entry`, which may be NULL. */
static gboolean may_have_existed(const Selection *selection, const QfsTrashRow *loss,
                                 const QfsTrashRow *entry) {
  if (loss->kind == QFS_ROW_LOST && loss->born_ns > selection->point_ns)
    return FALSE;
  if (entry == NULL)
    return TRUE;
  return qfs_trash_row_is_later(entry, loss) && loss->time_ns >= selection->point_ns;
}

/* Returns TRUE if `range` may stand for a deletion of the file `top` after its last entry, which is
 * selected. A QFS_ROW_RANGE cannot, because it never takes in the first loss after an entry
 * (cluster/trash_losses.h). */
static gboolean may_hide_last(const Selection *selection, const QfsTrashRow *range) {
  if (range->kind != QFS_ROW_ADVANCE_RANGE && range->kind != QFS_ROW_EXPIRY_MARK)
    return FALSE;
  const QfsTrashRow *last = qfs_deleted_entry(selection->top, 1);
  if (selection->top->live != NULL || last == NULL || last->is_directory)
    return FALSE;
  const gboolean is_selected = selection->first == NULL || selection->first == last;
  return is_selected && last->until <= range->until;
}

/* Notes the ranges of `node`, which lies outside the selected tree, if they may stand for a part of it. */
static void note_ranges(Selection *selection, QfsDeleted *node) {
  const QfsDeleted *top = selection->top;
  gboolean is_affected = FALSE;
  for (guint i = 0; node != NULL && i < node->losses->len; i++) {
    const QfsTrashRow *range = node->losses->pdata[i];
    if (!affects(selection, range))
      continue;
    is_affected = TRUE;
    selection->result.may_be_outdated |= may_hide_last(selection, range);
  }
  const gboolean has_parts =
      top->was_directory || qfs_deleted_has_live_directory(top) || top->is_database;
  if (is_affected && has_parts)
    g_ptr_array_add(selection->result.lost, node);
}

/* ---- The entry of one name ---- */

/* Returns the oldest entry that had the name at `point_ns`, or NULL. */
static const QfsTrashRow *entry_at(const QfsDeleted *node, gint64 point_ns) {
  const QfsTrashRow *returning_parent = node->parent->chosen;
  for (guint i = 0; i < node->entries->len; i++) {
    const QfsTrashRow *entry = node->entries->pdata[i];
    if (entry->time_ns < point_ns || qfs_deleted_named_ns(node, i) > point_ns)
      continue;
    if (returning_parent == NULL || returning_parent == qfs_deleted_home(node->parent, entry).entry)
      return entry;
  }
  return NULL;
}

/* An editor that saves by renaming soon fills the places of a name, and the files that it pushes out of the
 * trash leave no loss. Returns TRUE if such a file may have had the name at `point_ns`, and not `entry`. */
static gboolean may_follow_displaced(const QfsDeleted *node, const QfsTrashRow *entry,
                                     gint64 point_ns) {
  if (entry->is_directory || node->entries->len < QFS_TRASH_PER_NAME)
    return FALSE;
  /* A rename sets the ctime, so this file has had its name since the restore point. */
  if (entry->changed_ns <= point_ns)
    return FALSE;
  /* Times after the deletion were dated by another clock, and prove nothing. */
  if (MAX(entry->born_ns, entry->changed_ns) > entry->time_ns)
    return FALSE;
  gboolean is_saved_by_rename = FALSE;
  for (guint i = 0; i < node->entries->len; i++) {
    if (!qfs_deleted_was_renamed_over(node, i))
      continue;
    const gint64 renamed_ns = ((const QfsTrashRow *)node->entries->pdata[i])->time_ns;
    if (entry->born_ns <= renamed_ns && renamed_ns <= point_ns)
      return FALSE; /* That rename gave `entry` its name, before the restore point. */
    /* Earlier renames say nothing about a file that existed at the restore point. */
    is_saved_by_rename |= renamed_ns > point_ns || entry->born_ns > point_ns;
  }
  return is_saved_by_rename;
}

/* Returns TRUE if `entry` was created after `point_ns`. A birth after the deletion proves nothing. */
static gboolean is_born_after(const QfsTrashRow *entry, gint64 point_ns) {
  return entry->born_ns > point_ns && entry->born_ns <= entry->time_ns;
}

/* Returns the entry that `node` had at the restore point, or NULL, and notes if the trash may have lost it. */
static const QfsTrashRow *choose_at_point(Selection *selection, QfsDeleted *node) {
  const QfsTrashRow *first = selection->first;
  if (node == selection->top &&
      (first->kind == QFS_ROW_REPLACED || g_ptr_array_find(node->entries, first, NULL)))
    return first;
  const QfsTrashRow *entry = entry_at(node, selection->point_ns);
  const gboolean can_return = qfs_deleted_is_missing(node) || !selection->in_place;
  if (entry != NULL && can_return && may_follow_displaced(node, entry, selection->point_ns)) {
    g_ptr_array_add(selection->result.lost, node);
    return NULL;
  }
  if (entry != NULL && is_born_after(entry, selection->point_ns))
    entry = NULL;
  for (guint i = 0; i < node->losses->len; i++) {
    const QfsTrashRow *loss = node->losses->pdata[i];
    if (affects(selection, loss) && may_have_existed(selection, loss, entry)) {
      g_ptr_array_add(selection->result.lost, node);
      break;
    }
  }
  return entry;
}

/* Returns the last entry of `node` if that is missing, or NULL, and notes if the trash has lost something. */
static const QfsTrashRow *choose_last(Selection *selection, QfsDeleted *node) {
  const QfsTrashRow *last = qfs_deleted_entry(node, 1);
  const gboolean is_missing = qfs_deleted_is_missing(node),
                 has_last = last != NULL && qfs_deleted_lost(node) == NULL;
  for (guint i = 0; i < node->losses->len; i++) {
    const QfsTrashRow *loss = node->losses->pdata[i];
    /* Even an earlier directory may have had files that no later one has. */
    const gboolean is_needed = loss->is_directory || (is_missing && !has_last);
    if (is_needed && affects(selection, loss)) {
      g_ptr_array_add(selection->result.lost, node);
      break;
    }
  }
  /* --into creates the directory, and so can give it the protection of the deleted one. */
  if (qfs_deleted_has_live_directory(node) && last != NULL && last->is_directory &&
      !qfs_exposure_grants_no_more(node->live, last->file))
    return last;
  return is_missing && has_last ? last : NULL;
}

/* Returns TRUE if the name `node` is free, and no tombstone proves that its removal has made `entry`, which
 * may be NULL. A rename removes a name without making an entry. */
static gboolean may_have_left_later(const QfsDeleted *node, const QfsTrashRow *entry) {
  if (node->live != NULL || entry == NULL)
    return FALSE;
  return node->tombstone == NULL || node->tombstone->attr.ctime_ns != entry->time_ns;
}

/* ---- The tree ---- */

static void select_node(Selection *selection, QfsDeleted *node, GPtrArray *nodes);

static void select_children(Selection *selection, QfsDeleted *node, GPtrArray *nodes) {
  for (GTreeNode *at = g_tree_node_first(node->children); at != NULL; at = g_tree_node_next(at))
    select_node(selection, g_tree_node_value(at), nodes);
}

/* Adds `node` to `nodes` if it or anything below it returns. */
static void select_node(Selection *selection, QfsDeleted *node, GPtrArray *nodes) {
  g_assert(node->parent != NULL);
  if (node->is_sidecar) { /* Its database sorts before it, and so has had its turn. */
    qfs_sidecars_withhold(selection, node);
    return;
  }
  const gboolean has_free_place = node->live == NULL || !selection->in_place;
  const QfsTrashRow *entry =
      selection->first != NULL ? choose_at_point(selection, node) : choose_last(selection, node);
  if (entry != NULL && qfs_exposure_threatens(selection, node, entry)) {
    if (has_free_place) {
      g_ptr_array_add(selection->result.exposed, node);
      return;
    }
    entry = NULL;
  }
  selection->result.may_be_outdated |= may_have_left_later(node, entry);
  if (entry != NULL && has_free_place)
    selection->result.may_be_outdated |= qfs_deleted_may_be_foreign(node, entry);

  const gboolean keeps_directory = selection->in_place && qfs_deleted_has_live_directory(node);
  node->chosen = entry;
  node->destination = entry == NULL || keeps_directory ? node->live : entry->file;
  const gboolean is_directory =
      entry != NULL ? entry->is_directory : qfs_deleted_has_live_directory(node);
  g_autoptr(GPtrArray) children = qfs_restore_nodes_new();
  if (is_directory)
    select_children(selection, node, children);
  if (entry == NULL && children->len == 0)
    return;
  QfsRestoreNode *added = qfs_restore_nodes_add(nodes, node, entry);
  added->children = g_steal_pointer(&children);
  if (!is_directory)
    added->sidecars = qfs_sidecars_select(selection, node, entry);
}

/* Returns the entry that must return for an ancestor of the selected path to be a directory again. That is
 * its last deleted directory. Returns NULL if it is a directory now, or the trash has none. */
static const QfsTrashRow *entry_of_ancestor(const QfsDeleted *ancestor) {
  if (qfs_deleted_has_live_directory(ancestor))
    return NULL;
  const QfsTrashRow *entry;
  for (guint n = 1; (entry = qfs_deleted_entry(ancestor, n)) != NULL; n++)
    if (entry->is_directory)
      return entry;
  return NULL;
}

static void set_destinations_above(QfsDeleted *top) {
  for (QfsDeleted *above = top->parent; above != NULL; above = above->parent) {
    const QfsTrashRow *entry = entry_of_ancestor(above);
    above->destination = entry != NULL ? entry->file : above->live;
  }
}

static void add_ancestors(QfsRemoval *removal, const QfsDeleted *top) {
  for (const QfsDeleted *above = top->parent; above->parent != NULL; above = above->parent) {
    GPtrArray *children = removal->nodes;
    removal->nodes = qfs_restore_nodes_new();
    qfs_restore_nodes_add(removal->nodes, above, entry_of_ancestor(above))->children = children;
  }
}

QfsRemoval qfs_deleted_select(QfsDeleted *top, const QfsTrashRow *first, gboolean in_place) {
  g_assert(first != NULL || !in_place);
  g_assert(!top->is_sidecar);
  g_assert(first == NULL || first->kind != QFS_ROW_REPLACED ||
           g_ptr_array_find(top->replaced, first, NULL));
  Selection selection = {.top = top,
                         .first = first,
                         .point_ns = first != NULL ? first->time_ns : 0,
                         .in_place = in_place,
                         .result = {.nodes = qfs_restore_nodes_new(),
                                    .lost = g_ptr_array_new(),
                                    .uncertain = g_ptr_array_new(),
                                    .exposed = g_ptr_array_new(),
                                    .withheld = qfs_restore_nodes_new(),
                                    .sidecars = g_hash_table_new(NULL, NULL)}};
  if (in_place)
    set_destinations_above(top);
  for (const QfsDeleted *node = top; node != NULL; node = node->parent)
    selection.result.may_be_outdated |= may_have_left_later(node, qfs_deleted_entry(node, 1));
  for (const QfsDeleted *above = top->parent; above != NULL; above = above->parent) {
    note_ranges(&selection, g_tree_lookup(above->children, QFS_RANGE_OF_DIRECTORY));
    note_ranges(&selection, g_tree_lookup(above->children, QFS_RANGE_OF_STORE));
  }
  if (top->parent == NULL) {
    select_children(&selection, top, selection.result.nodes);
    return selection.result;
  }
  select_node(&selection, top, selection.result.nodes);
  for (QfsSidecar kind = 0; kind < QFS_SIDECARS; kind++)
    if (top->sidecars[kind] != NULL)
      qfs_sidecars_withhold(&selection, top->sidecars[kind]);
  if (in_place && selection.result.nodes->len > 0)
    add_ancestors(&selection.result, top);
  return selection.result;
}
