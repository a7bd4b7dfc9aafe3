/* timer.h - one-shot timers on a thread of their own.
 *
 * Calls are made in the order of their times, and those with equal times in the order in which they
 * were added. The thread starts at once, because a limit on processes could prevent that later.
 *
 * Threading: any thread may add a call, even while it holds other locks. No function fails.
 */
#pragma once

#include <glib.h>

typedef struct QfsTimer QfsTimer;

typedef void (*QfsTimerFire)(gpointer data);
QfsTimer *qfs_timer_new(void);
/* Calls `fire` once, at or after the monotonic time `at_us`, with no lock held. */
void qfs_timer_add(QfsTimer *timer, gint64 at_us, QfsTimerFire fire, gpointer data);
/* Makes all remaining calls immediately, and waits for them. Accepts NULL. */
void qfs_timer_free(QfsTimer *timer);
