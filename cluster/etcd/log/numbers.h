/* numbers.h - numbers for new files, taken from etcd in blocks. The host keeps one block ahead.
 * Threading: the thread of the environment; any thread may take a number. */
#pragma once

#include "cluster/etcd/protocol/future.h"

G_BEGIN_DECLS

typedef struct {
  EtcdIo *io;
  EtcdFuture *future;
  gint64 full_us; /* when etcd last had no space to give a block; 0: never */
  GMutex lock;
  guint64 next, end; /* lock */
  guint64 spare;     /* lock: the first number of the next block; 0: none */
} EtcdNumbers;

void etcd_numbers_init(EtcdNumbers *numbers, EtcdIo *io);
void etcd_numbers_clear(EtcdNumbers *numbers);
void etcd_numbers_step(EtcdNumbers *numbers);
guint64 etcd_numbers_take(EtcdNumbers *numbers); /* 0: none now */

G_END_DECLS
