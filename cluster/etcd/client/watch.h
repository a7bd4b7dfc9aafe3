/* watch.h - the watch of env.h. It ends when requests go to another member. */
#pragma once

#include "cluster/etcd/client/members.h"
#include "cluster/etcd/protocol/env.h"

/* Begins as {.members = members}. */
typedef struct {
  Members *members;
  EtcdWatchFunc func; /* NULL: nobody watches */
  gpointer user_data;
  Member *member; /* NULL: none was usable, and the next tick ends the watch */
  LoginCall *stream;
  guint generation; /* shows that `func` has started another watch */
} Watch;

void watch_start(Watch *watch, const char *key, const char *end, gint64 revision,
                 EtcdWatchFunc func, gpointer user_data);
/* Ends the watch, and does not call its function. */
void watch_stop(Watch *watch);
void watch_tick(Watch *watch);
