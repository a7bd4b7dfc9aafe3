/* world.h - several hosts of cluster/etcd on one simulated etcd, in virtual time.
 *
 *   world.c     mixes, faults, the end of a run      clients.c  what programs ask, and remember
 *   network.c   env.h: delays, losses, watches       judge.c    what must hold
 *
 * A seed decides everything. A failed check ends the process, and names the seed.
 */
#pragma once

#include "cluster/etcd/requests/call.h"
#include "server.h"
#include "tests/sim/queue.h"
#include "tests/sim/random.h"

#define MS 1000
#define MACHINES_MAX 4
#define CLIENTS 3
#define DIRECTORIES 5
#define LOCKED_FILES 2

// clang-format off
typedef enum {
  GET, OPEN, LIST, READ, PUT, PUT_AT, CREATE, SWAP, APPEND, PATCH, PUNCH, TRUNCATE, STAGE, UNLINK,
  DELETE, MKDIR, RMDIR, RENAME, EXCHANGE, LINK, LOCK, KEEP, GC, ACTIONS
} Action;
// clang-format on

typedef struct {
  const char *path;
  guint seeds;
  gboolean is_calm;   /* no faults: then no request may fail */
  guint names;        /* in each directory */
  guint long_percent; /* of the values */
  guint run_ms, pause_ms_max, timeout_ms;
  guint weight[ACTIONS];
} Mix;

typedef struct {
  guint done[ACTIONS];
  guint failed, done_unknown, from_memory, gaps, sessions_lost, locks_lost;
} Tally;

typedef struct World World;
typedef struct Host Host;

typedef struct {
  Host *host;
  guint64 seen;      /* a timestamp, for compare-and-swap */
  QfsRecord *opened; /* a long value that it is going to read */
  gint64 opened_us;
  gboolean is_pinned;
  GByteArray *staged; /* NULL: it stages nothing */
  QfsObjectId object;
  guint64 locked;   /* the file on which it has a lock, or may have one; 0: none */
  gint64 locked_at; /* the revision at which it was granted; 0: it was not */
  char *kept;       /* the key of a file without a name */
} Client;

/* One life of a mount. */
struct Host {
  EtcdEnv env; /* first */
  World *world;
  QfsEngineConfig config;
  EtcdHost *product;
  gint64 latency_us, skew_ms;
  gint64 asleep_until_us, cut_until_us;
  gboolean is_dead;
  struct {
    EtcdWatchFunc func; /* NULL: there is none, or it is lost without a word */
    gpointer user_data;
    gint64 next;
    gboolean is_scheduled;
  } watch;

  Client clients[CLIENTS];
  GHashTable *memory; /* as the inodes of fs/: key -> what a GET answered */
  guint generation;   /* of `memory` */
  QfsRecord *removed; /* by another host, lately */
  guint next_event, gaps;
};

typedef struct {
  Client *client;
  Action action;
  QfsRequest *request;
  QfsRecord *version; /* of a KEEP, whose answer takes its place in the request */
  guint generation;
  gint64 floor;     /* the answer shows this revision or a later one */
  gint64 committed; /* 0: not so far */
  QfsTxn expected;  /* of the commit */
  guint events_end;
  gboolean is_answered;
  gint64 begun_us;
} Op;

struct World {
  const Mix *mix;
  Tally *tally;
  SimRandom random;
  SimQueue queue;
  gint64 now_us;
  gboolean has_faults, has_clients;
  Server *server;
  GTree *bucket; /* name -> GBytes */
  gint64 rot_us; /* when a piece was last read wrong */
  guint n_machines;
  Host *machines[MACHINES_MAX];
  GPtrArray *hosts; /* also the dead ones */
  GPtrArray *ops;
  guint busy; /* clients that have not ended, and requests that are not answered */
  guint64 directories[DIRECTORIES];

  /* judge.c */
  gint64 judged;        /* revision */
  gint64 floor;         /* the newest revision that an answer has shown */
  GHashTable *commits;  /* name -> Op */
  GHashTable *contents; /* digest -> GBytes */
  GArray *events;       /* QfsChange, borrowed from the ops */
};

static inline void world_at(World *world, gint64 delay_us, SimEventFn fn, gpointer data) {
  sim_queue_push(&world->queue, &(SimEvent){world->now_us + delay_us, .fn = fn, .data = data});
}
/* TRUE: the host sleeps, and the event comes again soon after it wakes. */
gboolean host_defers(Host *host, SimEventFn fn, gpointer data);

/* network.c */
void network_connect(Host *host, gboolean has_bucket);
/* The server may have new revisions. */
void network_spread(World *world);
void network_end_watch(Host *host, EtcdOutcome outcome);

/* clients.c */
void clients_start(Host *host);
void clients_free(Host *host);
void clients_listen(const QfsForeignWrite *writes, guint n, gpointer host);
/* At the end of a run: a put, and a read of every long value. */
void clients_probe(Host *host);
void clients_read_probe(Host *host); /* a get of what that put wrote */
void op_free(gpointer op);

/* judge.c */
void judge_init(World *world);
void judge_clear(World *world);
/* After each call of the product: which commits are of which requests. */
void judge_note_commits(Host *host);
void judge_add_content(World *world, guint64 digest, GBytes *content); /* takes it over */
void judge_revision(World *world, gint64 revision);
void judge_answer(Op *op);
/* `record` (NULL: there is none) was shown from memory. */
void judge_remembered(World *world, const char *key, const QfsRecord *record);
void judge_event(const QfsChange *change, gpointer host);
void judge_piece(const World *world, const char *name); /* a host sends it to the bucket */
void judge_garbage(World *world);
/* What is at `key` at `revision`; a new reference, or NULL. */
QfsRecord *judge_record(const World *world, const char *key, gint64 revision);
