/* pins.h - protects objects and unlinked files that this host still uses from garbage
 * collection.
 *
 * Garbage is kept for `gc_delay` in any case, so a short-lived pin needs no request to
 * etcd. A pin that lasts is published within a second as a key attached to the session, and the
 * collector on any host respects that key.
 *
 * Threading: any thread may pin and unpin. Only the environment's thread (env.h) may call the
 * other functions.
 */
#pragma once

#include "cluster/etcd/session/session.h"

typedef struct {
  EtcdSession *session;
  gint64 sweep_us;
  EtcdFuture *future;
  GMutex lock;
  /* The pins that currently protect data from garbage collection, indexed by their key prefix
   * under ETCD_PINS. Protected by `lock`. */
  GHashTable *pins;
} EtcdPins;

/* Returns the ID with which the unlinked file "/orphan/NUMBER" is pinned against garbage
 * collection. It cannot collide with the ID of a large value, which begins with a session ID and
 * so never with 0. */
static inline QfsObjectId etcd_orphan_id(guint64 number) {
  return (QfsObjectId){0, number};
}

/* These functions initialize an empty set of pins, which borrows `session`, and free its memory. */
void etcd_pins_init(EtcdPins *pins, EtcdSession *session);
void etcd_pins_clear(EtcdPins *pins);
/* Periodically writes long-lived pins to etcd, so that the garbage collectors of all hosts
 * respect them, and deletes the etcd keys of released pins. */
void etcd_pins_step(EtcdPins *pins);
/* Adds `delta` (1 or -1) to the pin count of `id`. Data with a positive count is protected from
 * garbage collection. A zero `id` is ignored. */
void etcd_pins_count(EtcdPins *pins, QfsObjectId id, int delta);
/* Pins or unpins `id` without counting, so that one unpin undoes any number of pins. */
void etcd_pins_set(EtcdPins *pins, QfsObjectId id, gboolean is_pinned);
