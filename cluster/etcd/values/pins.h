/* pins.h - garbage that this host still uses: objects, and files without a name.
 *
 * Garbage stays for `garbage_delay_s` anyway. So a pin costs a request only if it lasts: within a
 * second it becomes a key under the session, which the collector respects.
 *
 * Threading: the thread of the environment; any thread may pin and unpin.
 */
#pragma once

#include "cluster/etcd/log/session.h"

G_BEGIN_DECLS

typedef struct {
  EtcdSession *session;
  gint64 sweep_us;
  EtcdFuture *future;
  GMutex lock;
  GHashTable *pins; /* lock: by their tables in ETCD_PINS */
} EtcdPins;

/* What stands for the file "/orphan/NUMBER". No object has the session 0. */
static inline QfsObjectId etcd_orphan_id(guint64 number) {
  return (QfsObjectId){0, number};
}

void etcd_pins_init(EtcdPins *pins, EtcdSession *session);
void etcd_pins_clear(EtcdPins *pins);
void etcd_pins_step(EtcdPins *pins);
/* `delta` is 1 or -1. A zero `id` is ignored. */
void etcd_pins_count(EtcdPins *pins, QfsObjectId id, int delta);
/* For what is not counted. */
void etcd_pins_set(EtcdPins *pins, QfsObjectId id, gboolean is_pinned);

G_END_DECLS
