/* debounce.c - the pending events of a watch, in the order of each of their two deadlines. See
 * debounce.h. */
#include "fs/cli/watching/debounce.h"

#include "storage/record/hash.h"

typedef struct {
  char *key, *event;
  guint64 position;
  gint64 quiet_at_us, overdue_at_us;
  GList by_first, by_last; /* Links in the queues of the same names. */
} Pending;

struct CliDebounce {
  gint64 quiet_us;
  GHashTable *by_key;       /* Owns the Pending objects. */
  GQueue by_first, by_last; /* Ordered by the first and by the last change of each path. */
};

static void pending_free(gpointer data) {
  Pending *pending = data;
  g_free(pending->key);
  g_free(pending->event);
  g_free(pending);
}

static Pending *head_of(const GQueue *queue) {
  return queue->head != NULL ? queue->head->data : NULL;
}

CliDebounce *cli_debounce_new(gint64 quiet_us) {
  CliDebounce *debounce = g_new0(CliDebounce, 1);
  debounce->quiet_us = quiet_us;
  debounce->by_key = g_hash_table_new_full(qfs_str_hash, g_str_equal, NULL, pending_free);
  return debounce;
}

void cli_debounce_free(CliDebounce *debounce) {
  g_hash_table_unref(debounce->by_key);
  g_free(debounce);
}

const char *cli_debounce_find(const CliDebounce *debounce, const char *key) {
  const Pending *pending = g_hash_table_lookup(debounce->by_key, key);
  return pending != NULL ? pending->event : NULL;
}

void cli_debounce_put(CliDebounce *debounce, const char *key, char *event, guint64 position,
                      gint64 now_us) {
  Pending *pending = g_hash_table_lookup(debounce->by_key, key);
  if (pending != NULL) {
    g_queue_unlink(&debounce->by_last, &pending->by_last);
    g_free(pending->event);
  } else {
    pending = g_new(Pending, 1);
    *pending = (Pending){.key = g_strdup(key),
                         .position = position,
                         .overdue_at_us = now_us + CLI_DEBOUNCE_OVERDUE_FACTOR * debounce->quiet_us,
                         .by_first.data = pending,
                         .by_last.data = pending};
    g_hash_table_insert(debounce->by_key, pending->key, pending);
    g_queue_push_tail_link(&debounce->by_first, &pending->by_first);
  }
  pending->event = event;
  pending->quiet_at_us = now_us + debounce->quiet_us;
  g_queue_push_tail_link(&debounce->by_last, &pending->by_last);
}

char *cli_debounce_take(CliDebounce *debounce, gint64 now_us, gboolean is_current) {
  Pending *due = head_of(&debounce->by_first);
  if (due == NULL)
    return NULL;
  if (due->overdue_at_us > now_us && debounce->by_first.length <= CLI_DEBOUNCE_PATHS_MAX) {
    due = head_of(&debounce->by_last);
    if (!is_current || due->quiet_at_us > now_us)
      return NULL;
  }
  char *event = g_steal_pointer(&due->event);
  g_queue_unlink(&debounce->by_first, &due->by_first);
  g_queue_unlink(&debounce->by_last, &due->by_last);
  g_hash_table_remove(debounce->by_key, due->key);
  return event;
}

gint64 cli_debounce_next_due_us(const CliDebounce *debounce) {
  const Pending *oldest = head_of(&debounce->by_first), *quietest = head_of(&debounce->by_last);
  return oldest != NULL && quietest != NULL ? MIN(oldest->overdue_at_us, quietest->quiet_at_us)
                                            : G_MAXINT64;
}

guint64 cli_debounce_oldest_position(const CliDebounce *debounce) {
  const Pending *oldest = head_of(&debounce->by_first);
  return oldest != NULL ? oldest->position : G_MAXUINT64;
}
