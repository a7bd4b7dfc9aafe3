/* queue.h - the queue of future events, ordered by virtual time and then by insertion.
 *
 * The queue is a heap that needs no allocation per event. It owns each event until the event is
 * popped or the queue is cleared. If an event's `run` is not 0, the event belongs to that run of
 * the daemon, and the caller that pops it must drop it if that run has ended. A queue is used on
 * one thread, and its functions cannot fail.
 */
#pragma once

#include <glib.h>

typedef struct Sim Sim;
typedef void (*SimEventFn)(Sim *sim, gpointer data);

typedef struct {
  gint64 at_us;
  guint64 order;
  guint run;
  SimEventFn fn;
  gpointer data;
  GDestroyNotify drop; /* Frees `data` if the event is discarded. May be NULL. */
} SimEvent;

typedef struct {
  SimEvent *heap;
  guint len, allocated;
  guint64 next_order;
} SimQueue;

/* Adds a copy of the event to the queue and assigns the copy's `order`. */
void sim_queue_push(SimQueue *queue, const SimEvent *event);
/* Moves the earliest event to `out_event`. Returns FALSE if the queue is empty. */
gboolean sim_queue_pop(SimQueue *queue, SimEvent *out_event);
/* Returns the time of the earliest event, or G_MAXINT64 if the queue is empty. */
gint64 sim_queue_next_us(const SimQueue *queue);
void sim_queue_clear(SimQueue *queue); /* Discards all events and frees the queue's memory. */
