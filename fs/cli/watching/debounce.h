/* debounce.h - holds the latest event of each path until that path is quiet, for `quorumfs watch
 * --debounce`.
 *
 * An event is due when its path has been quiet for the chosen time, or has been pending for
 * CLI_DEBOUNCE_OVERDUE_FACTOR times as long. Times are in microseconds of any monotonic clock. Every
 * operation takes constant time.
 *
 * Threading: only one thread at a time may use an instance. No function blocks or fails.
 */
#pragma once

#include <glib.h>

#define CLI_DEBOUNCE_OVERDUE_FACTOR 10
/* While more paths than this are pending, the oldest is due at once. This bounds the memory use. */
#define CLI_DEBOUNCE_PATHS_MAX 100000

typedef struct CliDebounce CliDebounce;

CliDebounce *cli_debounce_new(gint64 quiet_us);
void cli_debounce_free(CliDebounce *debounce); /* Drops the pending events. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CliDebounce, cli_debounce_free)

/* Returns the pending event of `key`, which is borrowed, or NULL. */
const char *cli_debounce_find(const CliDebounce *debounce, const char *key);
/* Makes `event`, which is consumed, the pending event of `key`. `position` is the number of events
 * before it. A key that is already pending keeps its earlier position. */
void cli_debounce_put(CliDebounce *debounce, const char *key, char *event, guint64 position,
                      gint64 now_us);
/* Removes and returns an event that is due at `now_us`, or returns NULL. With G_MAXINT64, that is
 * the oldest event. A path counts as quiet only if `is_current` is set, which means that the caller
 * has no unread events. The caller frees the result. */
char *cli_debounce_take(CliDebounce *debounce, gint64 now_us, gboolean is_current);
/* Returns the time at which the next event is due, or G_MAXINT64 if none is pending. */
gint64 cli_debounce_next_due_us(const CliDebounce *debounce);
/* Returns the lowest position of a pending event, or G_MAXUINT64 if there is none. */
guint64 cli_debounce_oldest_position(const CliDebounce *debounce);
