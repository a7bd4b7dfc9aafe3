/* order.c - orders the actions of a rollback, and computes the space that they need. See
 * rollback.h.
 *
 * The actions are taken phase by phase, and each one is preceded by those that it needs. This is a
 * topological sort by depth-first search. Every cycle contains an action that waits for its rename_out, and is
 * broken by parking that action's file.
 */
#include "fs/cli/history/common/copy_file.h"
#include "fs/cli/history/common/history.h"
#include "fs/cli/history/rollback/rollback.h"

#include <string.h>

typedef enum { PHASE_ENTER, PHASE_ADD, PHASE_REPLACE, PHASE_REMOVE, PHASE_LEAVE, PHASES } Phase;

QfsAction *qfs_rollback_add_action(QfsRollback *rollback, QfsActionKind kind, const char *key,
                                   const char *live_key) {
  QfsAction *action = g_new(QfsAction, 1);
  *action = (QfsAction){.kind = kind,
                        .error = ECANCELED,
                        .index = rollback->actions->len,
                        .key = g_strdup(key),
                        .live_key = g_strdup(live_key)};
  g_ptr_array_add(rollback->actions, action);
  return action;
}

gboolean qfs_action_copies_data(const QfsAction *action) {
  return action->kind >= QFS_ACTION_ADD && !action->reuses && action->link_source == NULL;
}

static Phase phase_of(const QfsAction *action) {
  switch (action->kind) {
  case QFS_ACTION_ENTER:
    return PHASE_ENTER;
  case QFS_ACTION_ADD:
    return action->contested != 0 ? PHASE_REMOVE : PHASE_ADD;
  case QFS_ACTION_RENAME:
  case QFS_ACTION_CHANGE:
    if (action->is_directory)
      return action->kind == QFS_ACTION_RENAME ? PHASE_ADD : PHASE_LEAVE;
    return action->contested != 0 ? PHASE_REMOVE : PHASE_REPLACE;
  case QFS_ACTION_LEAVE:
    return PHASE_LEAVE;
  default:
    return PHASE_REMOVE;
  }
}

static gboolean is_pending(const QfsAction *action) {
  return action != NULL && action->state < QFS_ACTION_ORDERED;
}

static QfsAction *leader_of(QfsAction *action) {
  return action->leader != NULL ? action->leader : action;
}

/* Returns an action that must precede `action` or its followers and is not in order yet, or NULL. */
static QfsAction *next_needed(const QfsRollback *rollback, QfsAction *action) {
  g_assert(action != NULL);
  for (const QfsAction *member = action; member != NULL; member = member->follower) {
    QfsAction *const needed[] = {member->parent, member->blocker, member->rename_out,
                                 member->link_source};
    for (gsize i = 0; i < G_N_ELEMENTS(needed); i++)
      if (is_pending(needed[i]))
        return needed[i];
  }
  if (action->kind == QFS_ACTION_REMOVE && action->is_directory)
    for (; action->next_entry < action->index; action->next_entry++)
      if (is_pending(rollback->actions->pdata[action->next_entry]))
        return rollback->actions->pdata[action->next_entry];
  return NULL;
}

static void append(QfsRollback *rollback, QfsAction *action) {
  for (; action != NULL; action = action->follower) {
    action->state = QFS_ACTION_ORDERED;
    g_ptr_array_add(rollback->order, action);
  }
}

/* Moves the live file of `action` to a temporary name in the nearest directory that stays, so that the
 * action need not wait for its rename_out. */
static void park(QfsRollback *rollback, QfsAction *action) {
  g_autofree char *sibling = g_strndup(action->key, action->contested != 0 ? action->contested
                                                                           : strlen(action->key)),
                  *dir = g_strndup(sibling, (gsize)(cli_name_of(sibling) - sibling)),
                  *name = qfs_draft_name(), *key = g_strconcat(dir, name, NULL);
  QfsAction *parking = qfs_rollback_add_action(rollback, QFS_ACTION_PARK, key, action->live_key);
  parking->from = g_strdup(action->key);
  parking->parent = action->parent;
  parking->live = action->live;
  append(rollback, parking);
  if (action->rename_out->rename_source == action) {
    g_free(action->rename_out->from);
    action->rename_out->from = g_strdup(key);
    action->rename_out->parking = parking;
  } else {
    QfsAction *drop = qfs_rollback_add_action(rollback, QFS_ACTION_DROP, key, action->live_key);
    drop->rename_out = action->rename_out;
    drop->parking = parking;
    drop->live = action->live;
  }
  action->rename_out = parking;
}

/* Breaks the cycle at the top of `stack`, and removes the actions that no longer have to wait there. */
static void break_cycle(QfsRollback *rollback, GPtrArray *stack) {
  for (;;) {
    QfsAction *action = stack->pdata[stack->len - 1];
    const QfsAction *needed = next_needed(rollback, action);
    QfsAction *member = action;
    while (member->rename_out != needed && member->follower != NULL)
      member = member->follower;
    if (member->rename_out != NULL && member->rename_out == needed) {
      park(rollback, member);
      return;
    }
    action->state = QFS_ACTION_PLANNED;
    g_ptr_array_remove_index(stack, stack->len - 1);
  }
}

static void put_in_order(QfsRollback *rollback, QfsAction *first) {
  g_autoptr(GPtrArray) stack = g_ptr_array_new();
  g_ptr_array_add(stack, leader_of(first));
  while (stack->len > 0) {
    QfsAction *action = stack->pdata[stack->len - 1];
    /* A directory is made writable where it is now, before anything moves. */
    QfsAction *needed = action->kind != QFS_ACTION_ENTER ? next_needed(rollback, action) : NULL;
    action->state = QFS_ACTION_WAITING;
    if (needed == NULL)
      append(rollback, g_ptr_array_steal_index(stack, stack->len - 1));
    else if (leader_of(needed)->state == QFS_ACTION_WAITING)
      break_cycle(rollback, stack);
    else
      g_ptr_array_add(stack, leader_of(needed));
  }
}

/* If two files have changed places, the first action exchanges them, and the second has no `from`. */
static void find_swap(QfsAction *action) {
  QfsAction *other = action->rename_out;
  if (other == NULL || other->rename_out != action || action->rename_source != other ||
      other->rename_source != action)
    return;
  action->rename_out = NULL;
  g_clear_pointer(&other->from, g_free);
}

void qfs_rollback_order(QfsRollback *rollback) {
  GPtrArray *actions = rollback->actions;
  rollback->order = g_ptr_array_new();
  for (guint i = 0; i < actions->len; i++)
    find_swap(actions->pdata[i]);
  for (Phase phase = 0; phase < PHASES; phase++)
    for (guint i = 0; i < actions->len; i++)
      if (is_pending(actions->pdata[i]) && phase_of(actions->pdata[i]) == phase)
        put_in_order(rollback, actions->pdata[i]);
}

QfsRollbackSpace qfs_rollback_space(const QfsRollback *rollback) {
  g_autoptr(GHashTable) linked = g_hash_table_new(g_int64_hash, g_int64_equal);
  QfsRollbackSpace space = {0};
  guint64 freed = 0, replaced = 0;
  for (guint i = 0; i < rollback->order->len; i++) {
    QfsAction *action = rollback->order->pdata[i];
    if (action->kind < QFS_ACTION_ADD || (action->kind == QFS_ACTION_CHANGE && action->reuses))
      continue;
    if (qfs_action_copies_data(action) &&
        (!action->old.is_linked || g_hash_table_add(linked, &action->old.ino)))
      space.written += action->old.bytes;
    space.growth = MAX(space.growth, space.written - MIN(space.written, freed));
    /* A file with a rename_out is renamed, or may stay until the end under a temporary name. */
    if (action->rename_out == NULL && !action->live.is_linked && action->rename_source == NULL)
      replaced += action->live.bytes;
    if (action->follower == NULL) /* All files of a database are copied before any is replaced. */
      freed = replaced;
  }
  return space;
}
