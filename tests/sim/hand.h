/* hand.h - a small world in which a test decides what arrives, who is there and what a loss of
 * power takes.
 *
 * The real coordinator and nodes over the storage model (mem_disk.h), in virtual time and without
 * chance: messages arrive in the order in which they were sent, but for those that the test loses
 * or keeps back. For what random faults meet too rarely; directed_*.c.
 *
 * Threading: one thread. Errors: what does not come within its time ends the process (g_assert).
 */
#pragma once

#include "cluster/replicas/coordinator.h"
#include "cluster/replicas/node/node.h"
#include "cluster/replicas/protocol/placement.h"
#include "mem_replica.h"

#define HAND_SECOND G_GINT64_CONSTANT(1000000)

typedef struct {
  MemDisk *disk;
  QfsNode *node; /* NULL: not open */
  QfsReplica *reader;
  guint64 process;          /* incarnation of the running process; 0: none */
  guint to_lost, from_lost; /* requests and replies of these types (as bits) are lost */
  guint late;               /* requests of these types take so much longer; never heartbeats: */
  gint64 late_us;
  gint64 still_us; /* none arrives before */
} HandNode;

typedef struct {
  QfsEnv env; /* first */
  guint nodes, replicas;
  gint64 now_us, wake_us;
  guint ticks_now; /* consecutive ticks that were due immediately */
  gint64 wall_offset_ms;
  guint64 random, next_id;
  GQueue events; /* by time */
  QfsCoordinatorConfig config;
  QfsCoordinator *coordinator;      /* NULL: not running */
  HandNode node[QFS_NODES_MAX + 1]; /* from 1 */
  QfsNodeSet away;                  /* can't be opened */
  QfsNodeSet full;                  /* refuse whatever takes space, or: */
  guint full_types;                 /* these types alone; 0: all that do */
  QfsStatus refusal;                /* by this; QFS_OK: for want of space */
  gint64 read_us;                   /* a read takes so much longer */
  gint64 remove_us;                 /* so does removing a node's replica */
  guint kept_type, kept_node;       /* of such requests a copy is kept, to arrive again later */
  GPtrArray *kept;
  guint sent[QFS_NODES_MAX + 1][QFS_MESSAGE_TYPES]; /* requests that left, lost ones too */
  guint longest_intent;                             /* records in one */
} Hand;

#define HAND_TYPE(NAME) (1u << QFS_MESSAGE_##NAME)
#define HAND_ALL (~0u)

#define NODES(...) hand_nodes((const guint[]){__VA_ARGS__, 0})
QfsNodeSet hand_nodes(const guint *numbers); /* up to a 0 */

Hand *hand_new(guint nodes, guint replicas); /* a new store, all is settled */
void hand_free(Hand *hand);

/* ---- its course ---- */

/* Starts the daemon; TRUE: it serves, else it is stuck. */
gboolean hand_start(Hand *hand);
void hand_begin(Hand *hand); /* the same, and does not wait */
void hand_kill(Hand *hand);
/* Kills it, and all nodes but these lose what is not on stable storage. */
void hand_lose_power(Hand *hand, QfsNodeSet keep);
/* its process ends; it is opened again unless it is away */
void hand_crash(Hand *hand, guint node);
void hand_run(Hand *hand, gint64 time_us);
typedef gboolean (*HandCondition)(Hand *hand, gconstpointer data);
void hand_run_until(Hand *hand, HandCondition condition, gconstpointer data);
/* it can't be opened any more, its process ends, and it is not in sync */
void hand_take_away(Hand *hand, guint node);
/* a condition: the node, by GUINT_TO_POINTER, is not in sync */
gboolean hand_is_without(Hand *hand, gconstpointer node);
gboolean hand_has_no_chunks(Hand *hand, gconstpointer node); /* likewise: its disk has none */
/* until these and no others are in sync, and all is quiet */
void hand_settle(Hand *hand, QfsNodeSet in_sync);
void hand_lose(Hand *hand, guint node, guint types); /* requests to the node from now on; 0: none */
void hand_lose_replies(Hand *hand, guint node, guint types);
void hand_slow_down(Hand *hand, guint node, guint types, gint64 late_us); /* requests from now on */
void hand_stall(Hand *hand, guint node, gint64 time_us); /* its disk hangs for so long */
void hand_keep(Hand *hand, guint node, QfsMessageType type);
void hand_deliver_kept(Hand *hand); /* and keeps no more */

/* ---- requests ---- */

void hand_submit(Hand *hand, QfsRequest *request);
gboolean hand_is_answered(const QfsRequest *request);
QfsStatus hand_wait(Hand *hand, QfsRequest *request); /* frees it */
/* Submits the request so that only these nodes receive its writes, kills the daemon before the
 * answer, and frees the request. */
void hand_leave_at(Hand *hand, QfsNodeSet nodes, QfsRequest *request);
QfsRequest *hand_put_request(const char *key, const char *value);
QfsRequest *hand_append_request(const char *key, const char *value);
/* RENAME, LINK */
QfsRequest *hand_two_keys(QfsRequestType type, const char *key, const char *key2);
QfsStatus hand_put(Hand *hand, const char *key, const char *value);
QfsStatus hand_rename(Hand *hand, const char *key, const char *key2);
QfsStatus hand_link(Hand *hand, const char *key, const char *key2);
QfsStatus hand_remove(Hand *hand, const char *key);
QfsRequest *hand_mkdir_request(const char *key);
QfsRequest *hand_rmdir_request(const char *key);
QfsStatus hand_mkdir(Hand *hand, const char *key);
/* The number that hand_mkdir_request gives a directory that it makes at `key`, and the key of a
 * name in it, newly allocated. */
guint64 hand_number(const char *key);
char *hand_in(const char *dir, const char *name);
guint64 hand_number_at(Hand *hand, const char *key); /* of what is there; 0: nothing */
QfsStatus hand_rmdir(Hand *hand, const char *key);
QfsStatus hand_act(Hand *hand, guint node, QfsNodeAction action); /* as the operator */
/* what they have is given up; then they are there again, with nothing */
void hand_replace(Hand *hand, QfsNodeSet nodes);
/* The value; NULL: there is none. Newly allocated. Chunks are read, too. */
char *hand_get(Hand *hand, const char *key);
/* how many names the file counts; 0: it is not there */
guint hand_links(Hand *hand, const char *key);

/* ---- looking ---- */

/* A name with this prefix whose owners are exactly these; newly allocated. */
char *hand_key(Hand *hand, const char *prefix, QfsNodeSet owners);
/* The same, and `next` is to hold it when `gone` is away. */
char *hand_key_with_next(Hand *hand, const char *prefix, QfsNodeSet owners, guint gone, guint next);
const QfsRecord *hand_row(Hand *hand, guint node, const char *key); /* as committed; or NULL */
guint hand_intents(Hand *hand, guint node);
QfsNodeMeta hand_meta(Hand *hand, guint node);

#define hand_assert_value(hand, key, value)                                                        \
  G_STMT_START {                                                                                   \
    g_autofree char *held_ = hand_get(hand, key);                                                  \
    g_assert_cmpstr(held_, ==, value);                                                             \
  }                                                                                                \
  G_STMT_END

/* ---- directed.c ---- */

/* `path` NULL: all of them. `list`: prints their names instead, in the order in which they run. */
int hand_run_directed(char *program, char *path, gboolean tap, gboolean list);
/* Registers a scenario of known_failures.txt. It runs only if --scenario names it exactly. */
void hand_add_known_failure(const char *path, GTestFunc scenario);
void directed_batches_add(void);
void directed_starts_add(void);
void directed_sizes_add(void);
void directed_directories_add(void);
void directed_damage_add(void);
void directed_forget_add(void);
void directed_passed_add(void);
void directed_catchup_add(void);
void directed_chunks_add(void);
void directed_listing_add(void);
void directed_storage_add(void);
void directed_hosts_add(void);
void directed_etcd_add(void);
void directed_one_node_add(void);
void directed_slow_add(void);
void directed_rest_add(void);
void directed_room_add(void);
void directed_past_add(void);
void directed_orphans_add(void);
