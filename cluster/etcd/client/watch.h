/* watch.h - implements the `watch` operation of env.h, which streams changes of keys from etcd.
 *
 * A watch ends when the client fails over to another etcd member. The caller then starts a new
 * one.
 *
 * Threading: one thread makes all calls, and its main loop runs the callbacks.
 */
#pragma once

#include "cluster/etcd/client/members.h"
#include "cluster/etcd/protocol/env.h"

/* The state of the host's single etcd watch. Initialize it as {.members = members}. */
typedef struct {
  Members *members;
  EtcdWatchFunc func; /* The callback of the active watch, or NULL if there is none. */
  gpointer user_data;
  /* The etcd member that serves the watch. If no member was usable this is NULL, and the next
   * tick ends the watch. */
  Member *member;
  LoginCall *stream;
  guint generation; /* A counter that reveals whether the callback has started another watch. */
} Watch;

/* Watches the keys in [key, end) starting at `revision`, and cancels any earlier watch. */
void watch_start(Watch *watch, const char *key, const char *end, gint64 revision,
                 EtcdWatchFunc func, gpointer user_data);
/* Ends the watch without calling its callback. */
void watch_stop(Watch *watch);
/* Ends the watch if the client has failed over to another etcd member, or has no usable member.
 * Call it periodically. */
void watch_tick(Watch *watch);
