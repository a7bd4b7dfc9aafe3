/* memory_copy.h - all files of a small store, which a host with `stale_reads` keeps in memory.
 *
 * Suppose that a service rereads the files in conf.d while etcd is down. A cache cannot serve it,
 * because a cache cannot tell a name that does not exist from one that it has not loaded.
 * The watch already delivers every change, so a host that has read the store once can know all
 * names. Such a copy is *whole*: a key that it lacks does not exist.
 *
 * The copy holds ETCD_ENTRIES, ETCD_TAILS and ETCD_PLACES. It omits the tombstones, of which a busy
 * store has more than files, and the chunks of large values. It is separate from the mirror's cache, so
 * that neither an eviction nor the late reply to another read can change it.
 *
 *   waiting --> counting --> loading --> whole      From any state, the copy can return to `waiting`.
 *
 * The copy takes watch events from before the count is sent, and reads its pages at the revision of the
 * count. If both an event and a page have a key, the event is therefore never older, and takes
 * precedence. A deleted key keeps an entry without a value until the last page has arrived, so that
 * a page cannot bring the key back.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them blocks.
 */
#pragma once

#include "cluster/etcd/protocol/future.h"
#include "cluster/etcd/protocol/schema.h"
#include "cluster/etcd/session/cache.h"

typedef enum {
  ETCD_COPY_OFF,
  ETCD_COPY_WAITING,
  ETCD_COPY_COUNTING,
  ETCD_COPY_LOADING,
  ETCD_COPY_WHOLE,
} EtcdCopyState;

/* In a zeroed struct, the copy is turned off. */
typedef struct {
  EtcdCopyState state;
  gboolean is_too_large;   /* The last attempt has ended because the store does not fit. */
  guint files_with_chunks; /* Number of files with chunks, whose content the copy cannot serve. */
  EtcdFuture *future;      /* The read in flight, which the mirror sends and awaits. */
  /* Stands for every key that the copy lacks. Its revision is at least that of the last deletion. */
  EtcdSlot *absent;

  /* The remaining fields are private to memory_copy.c. */
  EtcdIo *io;
  GTree *slots;
  gsize bytes, bytes_max;
  gsize tail_bytes; /* An upper bound of the data in ETCD_TAILS that the entries refer to. */
  gint64 start_us;  /* When the next load may start. */
  guint failures;   /* The number of consecutive loads that have lost a page. */
  struct {
    gint64 revision;
    guint table, limit;
    EtcdKey from;
    guint bytes; /* The size to aim for. */
    gint64 sent_us;
  } page; /* The next page of the load. */
} EtcdMemoryCopy;

/* Turns a zeroed copy on. The copy borrows `io`, and uses at most `bytes_max` bytes of memory, as
 * estimated by etcd_slot_bytes. */
void etcd_copy_init(EtcdMemoryCopy *copy, EtcdIo *io, gsize bytes_max);
void etcd_copy_clear(EtcdMemoryCopy *copy);

/* Returns the read to send now, or NULL. The caller owns it, and stores its future in copy->future. */
EtcdTxn *etcd_copy_next_read(EtcdMemoryCopy *copy);
/* Takes the successful reply in copy->future, once the watch has delivered all commits before it. */
void etcd_copy_take_reply(EtcdMemoryCopy *copy);
/* Empties the copy after the watch has missed commits or a page has failed, and schedules a new load. */
void etcd_copy_restart(EtcdMemoryCopy *copy);
/* Applies a watch event of any key. The copy stops being whole if it outgrows its limit. */
void etcd_copy_apply(EtcdMemoryCopy *copy, const EtcdRow *event);

/* Returns TRUE if the copy is whole, and holds the table of `key`. */
gboolean etcd_copy_covers(const EtcdMemoryCopy *copy, const char *key);
/* Returns the entry of a key that the copy covers. It is valid until the copy next changes. */
const EtcdSlot *etcd_copy_get(const EtcdMemoryCopy *copy, const char *key);
/* Returns the first entry after the key `after` if it has the prefix `table`, and otherwise NULL. */
const EtcdSlot *etcd_copy_next(const EtcdMemoryCopy *copy, const char *table, const char *after);
