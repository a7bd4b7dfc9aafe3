/* notify.h - turns the events of a commit into what the listener and the watcher are told.
 *
 * The events show what the keys were and are. The writer adds a note: what the change means, and
 * the directories above it, which other hosts need to spell its path. Pure functions.
 */
#pragma once

#include "cluster/kv.h"

G_BEGIN_DECLS

typedef struct {
  QfsForeignFunc listener;
  QfsChangeFunc watcher;
  gpointer user_data;
} EtcdAudience;

/* The note of a decision; `directories` has QfsRecord. */
GBytes *etcd_note_new(const QfsTxn *decision, const GPtrArray *directories);

/* `events` has EtcdRow. NULL tells the listener that changes were missed. */
void etcd_tell_listener(const EtcdAudience *audience, const GArray *events, GBytes *note);
void etcd_tell_watcher(const EtcdAudience *audience, const GArray *events, GBytes *note);

G_END_DECLS
