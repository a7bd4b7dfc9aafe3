/* workload.c - creates the keys of the main workload and chooses random operations for its
 * clients. */
#include "workload.h"

#include "content.h"
#include "tests/sim/faults/faults.h"

#include <string.h>

#define CLIENTS_MAX 6
/* Inode numbers of the workload's directories, which form the prefix of their files' keys. They
 * do not collide with the numbers that the store assigns. */
#define COLD_DIR "1000001"
#define TOKEN_DIR "1000002"
#define TREE_DIR "1000003"

struct SimClients {
  /* The last client runs the single operations that phases.c requests. */
  SimClient client[CLIENTS_MAX + 1];
  guint n;
  guint next_group;
  guint left; /* Number of operations still to be started. */
  gint64 think_us;
  guint large_percent; /* Percentage of the values that are large. */
  /* Key indexes (guint) from which each operation draws its key. Hot keys appear several times. */
  GArray *targets;
  GPtrArray *tokens, *children;
  SimKey *directory;
  SimKeyClass focus; /* Keys of this class are chosen five times as often. */
  /* Percentage of operations that reuse the previous operation's key, so that clients conflict. */
  guint gather_percent;
  guint gathered; /* Index of the previous operation's key. */
};

static SimRandom *rng(Sim *sim) {
  return &sim->random;
}

/* ---- keys ---- */

static SimKey *add_directory(Sim *sim, const char *name, const char *number, guint group) {
  SimKey *key = sim_history_add_key(sim->history, name, SIM_KEY_DIRECTORY, group);
  key->number = g_ascii_strtoull(number, NULL, 10);
  return key;
}

static void add_keys(Sim *sim, const char *format, guint n, SimKeyClass class, guint *group,
                     gboolean join, guint weight) {
  SimClients *clients = sim->clients;
  for (guint i = 0; i < n; i++) {
    g_autofree char *name = g_strdup_printf("%s%u", format, i);
    SimKey *key = sim_history_add_key(sim->history, name, class, *group);
    if (!join || i + 1 == n)
      ++*group;
    for (guint w = class == clients->focus ? 5 * weight : weight; w > 0; w--)
      g_array_append_val(clients->targets, key->index);
    if (class == SIM_KEY_TOKEN)
      g_ptr_array_add(clients->tokens, key);
    if (class == SIM_KEY_CHILD)
      g_ptr_array_add(clients->children, key);
  }
}

SimClients *sim_clients_new(Sim *sim) {
  SimClients *clients = sim->clients = g_new0(SimClients, 1);
  clients->targets = g_array_new(FALSE, FALSE, sizeof(guint));
  clients->tokens = g_ptr_array_new();
  clients->children = g_ptr_array_new();
  /* Some runs concentrate on a few keys and others use all keys evenly, like the swarm testing
   * of fault kinds in faults.h. */
  clients->focus = sim_random_percent(rng(sim), 50)
                       ? (SimKeyClass)sim_random_below(rng(sim), SIM_KEY_CHILD)
                       : SIM_KEY_CHILD;
  clients->gather_percent = sim_random_percent(rng(sim), 50) ? 0 : sim_random_below(rng(sim), 80);
  guint group = 0;
  add_keys(sim, "hot", 2 + sim_random_below(rng(sim), 2), SIM_KEY_VALUE, &group, FALSE, 6);
  add_keys(sim, "stamped", 2, SIM_KEY_STAMPED, &group, FALSE, 5);
  add_keys(sim, "log", 2, SIM_KEY_LOG, &group, FALSE, 5);
  add_keys(sim, "patched", 2, SIM_KEY_PATCHED, &group, FALSE, 4);
  add_keys(sim, COLD_DIR "/c", 8 + sim_random_below(rng(sim), 8), SIM_KEY_VALUE, &group, FALSE, 1);
  add_keys(sim, TOKEN_DIR "/t", 4, SIM_KEY_TOKEN, &group, TRUE, 2);
  clients->directory = add_directory(sim, "tree", TREE_DIR, group);
  g_array_append_val(clients->targets, clients->directory->index);
  g_array_append_val(clients->targets, clients->directory->index);
  g_array_append_val(clients->targets, clients->directory->index);
  add_keys(sim, TREE_DIR "/x", 2, SIM_KEY_CHILD, &group, TRUE, 2);
  clients->next_group = group;
  return clients;
}

void sim_clients_free(SimClients *clients) {
  if (clients == NULL)
    return;
  for (guint i = 0; i <= CLIENTS_MAX; i++)
    sim_client_clear(&clients->client[i]);
  g_array_unref(clients->targets);
  g_ptr_array_unref(clients->tokens);
  g_ptr_array_unref(clients->children);
  g_free(clients);
}

/* ---- Choosing an operation for each class of key ---- */

static gsize value_size(Sim *sim) {
  if (sim_random_percent(rng(sim), sim->clients->large_percent))
    return (gsize)sim_random_spread(rng(sim), 30000, 400000);
  if (sim_random_percent(rng(sim), 5))
    return 0;
  return (gsize)sim_random_spread(rng(sim), SIM_VALUE_MIN, 4000);
}

static SimOp *begin(SimClient *client, SimOpKind kind, SimKey *key) {
  return sim_history_begin(client->sim, client->id, kind, key, NULL);
}

static SimOp *begin_write(SimClient *client, SimKey *key) {
  SimOp *op = begin(client, SIM_OP_WRITE, key);
  op->size = value_size(client->sim);
  op->durable = sim_random_percent(rng(client->sim), 10);
  return op;
}

/* Turns a write into a compare-and-swap against the newest version that any client knows. */
static void make_conditional(SimOp *op, const SimKey *key) {
  op->conditional = TRUE;
  if (qfs_record_exists(key->floor)) {
    op->if_timestamp = key->floor->timestamp;
    op->if_version = sim_op_of_ns(key->floor->attr.ctime_ns);
  }
}

static SimOp *choose_value(SimClient *client, SimKey *key) {
  guint roll = sim_random_below(rng(client->sim), 100);
  if (roll < 36)
    return begin(client, roll < 34 ? SIM_OP_GET : SIM_OP_ATIME_OR_COMPACT, key);
  if (roll < 78) {
    SimOp *op = begin_write(client, key);
    if (roll < 44)
      op->exclusive = TRUE;
    else if (roll < 52)
      make_conditional(op, key);
    return op;
  }
  if (roll < 82)
    return begin(client, SIM_OP_CREATE, key);
  if (roll < 88)
    return begin(client, SIM_OP_SETATTR, key);
  if (roll < 97)
    return begin(client, SIM_OP_REMOVE, key);
  return begin(client, SIM_OP_SYNC, roll < 99 ? key : NULL);
}

/* Returns a random explicit timestamp. The choices include very old values, ties, values near
 * the current time, values around the sign bit, and the end of the range. */
static guint64 explicit_timestamp(Sim *sim) {
  static const guint64 ties[] = {5, 9, G_MAXINT64, (guint64)G_MAXINT64 + 1};
  guint roll = sim_random_below(rng(sim), 100);
  if (roll < 30)
    return 1 + sim_random_below(rng(sim), 1000);
  if (roll < 60)
    return ties[sim_random_below(rng(sim), G_N_ELEMENTS(ties))];
  guint64 now = (guint64)(SIM_WALL_START_MS + sim->now_us / 1000) << 22;
  if (roll < 85)
    return now + sim_random_u64(rng(sim)) % (G_GUINT64_CONSTANT(1) << 30);
  return roll < 97 ? G_MAXUINT64 / 2 + sim_random_u64(rng(sim)) / 2
                   : G_MAXUINT64 - sim_random_below(rng(sim), 2);
}

static SimOp *choose_stamped(SimClient *client, SimKey *key) {
  guint roll = sim_random_below(rng(client->sim), 100);
  if (roll < 40)
    return begin(client, roll < 36 ? SIM_OP_GET : SIM_OP_ATIME_OR_COMPACT, key);
  SimOp *op = roll < 84 ? begin_write(client, key) : begin(client, SIM_OP_REMOVE, key);
  op->has_timestamp = roll < 72 || (roll >= 84 && roll < 94);
  if (op->has_timestamp)
    op->timestamp = explicit_timestamp(client->sim);
  return op;
}

static SimOp *choose_log(SimClient *client, SimKey *key) {
  guint roll = sim_random_below(rng(client->sim), 100);
  if (roll < 36)
    return begin(client, roll < 34 ? SIM_OP_GET : SIM_OP_ATIME_OR_COMPACT, key);
  if (roll < 92) {
    SimOp *op = begin(client, SIM_OP_APPEND, key);
    op->size = (gsize)sim_random_spread(rng(client->sim), 24, 6000);
    op->durable = roll >= 90;
    return op;
  }
  if (roll < 94)
    return begin(client, SIM_OP_REMOVE, key);
  if (roll < 97)
    return begin(client, SIM_OP_SYNC, key);
  SimOp *op = begin(client, SIM_OP_WRITE, key);
  op->size = roll == 99 ? 0 : 24 + sim_random_below(rng(client->sim), 3000);
  return op;
}

static SimOp *choose_patched(SimClient *client, SimKey *key) {
  guint roll = sim_random_below(rng(client->sim), 100);
  if (roll < 36)
    return begin(client, roll < 34 ? SIM_OP_GET : SIM_OP_ATIME_OR_COMPACT, key);
  if (roll < 87) {
    SimOp *op = begin(client, roll < 43 ? SIM_OP_ATIME_OR_COMPACT : SIM_OP_PATCH, key);
    op->count = (guint)sim_random_spread(rng(client->sim), 1, 80);
    op->first = sim_random_below(rng(client->sim), SIM_CELLS_MAX - op->count);
    /* Often write near the start, so that many files stay small. */
    if (sim_random_percent(rng(client->sim), 40))
      op->first /= 16;
    return op;
  }
  if (roll < 93) {
    static const guint zero_flags[] = {QFS_WRITE_ZERO, QFS_WRITE_ZERO | QFS_WRITE_KEEP_SIZE,
                                       QFS_WRITE_GROW};
    SimOp *op = begin(client, SIM_OP_ZERO, key);
    op->zero_flags = zero_flags[sim_random_below(rng(client->sim), G_N_ELEMENTS(zero_flags))];
    op->count = (guint)sim_random_spread(rng(client->sim), 1, 250);
    op->first = sim_random_below(rng(client->sim), SIM_CELLS_MAX - op->count);
    return op;
  }
  if (roll < 96) {
    SimOp *op = begin(client, SIM_OP_TRUNCATE, key);
    op->first = sim_random_below(rng(client->sim), SIM_CELLS_MAX);
    return op;
  }
  return begin(client, roll < 98 ? SIM_OP_WRITE : SIM_OP_REMOVE, key);
}

static SimOp *choose_token(SimClient *client, SimKey *key) {
  Sim *sim = client->sim;
  guint roll = sim_random_below(rng(sim), 100);
  if (roll < 30)
    return begin(client, roll < 28 ? SIM_OP_GET : SIM_OP_ATIME_OR_COMPACT, key);
  if (roll < 40) /* List from the start of the directory, or from after this key's name. */
    return sim_history_begin_list(sim, client->id, TOKEN_DIR,
                                  roll < 33 ? NULL : key->name + strlen(TOKEN_DIR "/"),
                                  2 + sim_random_below(rng(sim), 8));
  if (roll < 60) {
    SimOp *op = begin_write(client, key);
    op->exclusive = TRUE;
    op->size += SIM_VALUE_MIN;
    return op;
  }
  if (roll < 65)
    return begin(client, SIM_OP_REMOVE, key);
  SimKey *to = key;
  while (to == key)
    to = g_ptr_array_index(sim->clients->tokens,
                           sim_random_below(rng(sim), sim->clients->tokens->len));
  SimOp *op = sim_history_begin(sim, client->id, SIM_OP_RENAME, key, to);
  op->exclusive = sim_random_percent(rng(sim), 30);
  return op;
}

static SimOp *choose_directory(SimClient *client, SimKey *key) {
  guint roll = sim_random_below(rng(client->sim), 100);
  if (roll < 40)
    return begin(client, SIM_OP_MKDIR, key);
  if (roll < 75)
    return begin(client, SIM_OP_RMDIR, key);
  if (roll < 90)
    return begin(client, roll < 88 ? SIM_OP_GET : SIM_OP_ATIME_OR_COMPACT, key);
  return sim_history_begin_list(client->sim, client->id, TREE_DIR, NULL, 10);
}

static SimOp *choose_child(SimClient *client, SimKey *key) {
  guint roll = sim_random_below(rng(client->sim), 100);
  if (roll < 40) {
    SimOp *op = begin_write(client, key);
    op->exclusive = roll < 12;
    return op;
  }
  return begin(client,
               roll < 75   ? SIM_OP_REMOVE
               : roll < 97 ? SIM_OP_GET
                           : SIM_OP_ATIME_OR_COMPACT,
               key);
}

static SimOp *choose(SimClient *client) {
  Sim *sim = client->sim;
  SimClients *clients = sim->clients;
  if (sim_random_percent(rng(sim), 4))
    return sim_history_begin_list(sim, client->id, COLD_DIR, NULL,
                                  (guint)sim_random_range(rng(sim), 2, 20));
  if (!sim_random_percent(rng(sim), clients->gather_percent))
    clients->gathered =
        g_array_index(clients->targets, guint, sim_random_below(rng(sim), clients->targets->len));
  SimKey *key = g_ptr_array_index(sim->history->keys, clients->gathered);
  switch (key->class) {
  case SIM_KEY_VALUE:
    return choose_value(client, key);
  case SIM_KEY_STAMPED:
    return choose_stamped(client, key);
  case SIM_KEY_LOG:
    return choose_log(client, key);
  case SIM_KEY_PATCHED:
    return choose_patched(client, key);
  case SIM_KEY_TOKEN:
    return choose_token(client, key);
  case SIM_KEY_DIRECTORY:
    return choose_directory(client, key);
  case SIM_KEY_CHILD:
    return choose_child(client, key);
  }
  g_assert_not_reached();
}

/* ---- The main loop of a client ---- */

static void on_think_over(Sim *sim, gpointer data);

static void think(SimClient *client) {
  Sim *sim = client->sim;
  sim_after(sim, sim_random_range(rng(sim), 1, 2 * sim->clients->think_us), on_think_over, client);
}

static void on_think_over(Sim *sim, gpointer data) {
  SimClient *client = data;
  /* A timer from an earlier call of sim_clients_start may find its client busy or unused. */
  if (sim->clients->left == 0 || client->op != NULL ||
      client >= &sim->clients->client[sim->clients->n])
    return;
  /* Requests that fail at once would use up the operations during the first outage of a shared disk. */
  if (!sim_daemon_is_up(sim) ||
      (sim->options.shared_disk && !sim_has_quorum(sim) && sim_random_percent(rng(sim), 95))) {
    sim_after(sim, 5 * SIM_MS, on_think_over, client);
    return;
  }
  sim->clients->left--;
  SimOp *op = choose(client);
  sim_client_run(client, op,
                 op->size > 0 && sim_random_percent(rng(sim), op->size > 60000 ? 40 : 2));
}

static void on_asked(SimClient *client) {}

void sim_clients_start(Sim *sim, guint operations) {
  SimClients *clients = sim->clients;
  clients->n = 2 + sim_random_below(rng(sim), CLIENTS_MAX - 1);
  clients->think_us = sim->fast ? sim_random_spread(rng(sim), 100, 2 * SIM_MS)
                                : sim_random_spread(rng(sim), 2 * SIM_MS, 100 * SIM_MS);
  clients->large_percent = sim_random_percent(rng(sim), 50) ? 2 : 12;
  clients->left = operations;
  for (guint i = 0; i < clients->n; i++) {
    sim_client_init(&clients->client[i], sim, i + 1, think);
    think(&clients->client[i]);
  }
}

void sim_clients_stop(Sim *sim) {
  sim->clients->left = 0;
}

gboolean sim_clients_are_idle(Sim *sim) {
  for (guint i = 0; i < sim->clients->n; i++)
    if (sim->clients->client[i].op != NULL)
      return FALSE;
  return sim->clients->left == 0;
}

/* ---- Single operations that phases.c requests ---- */

static SimClient *asked_client(Sim *sim) {
  SimClient *client = &sim->clients->client[CLIENTS_MAX];
  if (client->sim == NULL)
    sim_client_init(client, sim, 0, on_asked);
  return client;
}

static gboolean asked_client_is_idle(Sim *sim) {
  return sim->clients->client[CLIENTS_MAX].op == NULL;
}

static SimOp *ask(Sim *sim, SimOp *op) {
  sim_client_run(asked_client(sim), op, FALSE);
  if (!sim_run_until(sim, asked_client_is_idle, 60 * SIM_SECOND))
    sim_fail(sim, "%s was never answered", sim_op_text(op));
  return op;
}

SimOp *sim_clients_get(Sim *sim, SimKey *key) {
  return ask(sim, begin(asked_client(sim), SIM_OP_GET, key));
}

SimOp *sim_clients_change(Sim *sim, SimKey *key) {
  SimClient *client = asked_client(sim);
  SimOpKind kind = SIM_OP_WRITE;
  if (key->class == SIM_KEY_LOG)
    kind = SIM_OP_APPEND;
  else if (key->class == SIM_KEY_PATCHED)
    kind = SIM_OP_PATCH;
  else if (key->class == SIM_KEY_DIRECTORY || key->class == SIM_KEY_CHILD)
    kind = qfs_record_exists(key->floor) ? SIM_OP_SETATTR : SIM_OP_REMOVE;
  SimOp *op = begin(client, kind, key);
  op->size = 100;
  op->count = 3;
  return ask(sim, op);
}

SimOp *sim_clients_remove(Sim *sim, SimKey *key) {
  return ask(sim, begin(asked_client(sim), SIM_OP_REMOVE, key));
}

void sim_clients_prepare(Sim *sim) {
  static const char *const dirs[] = {COLD_DIR, TOKEN_DIR};
  for (guint i = 0; i < G_N_ELEMENTS(dirs); i++) {
    g_autofree char *name = g_strdup_printf("dir%u", i);
    SimKey *key = add_directory(sim, name, dirs[i], sim->clients->next_group++);
    SimOp *op = ask(sim, begin(asked_client(sim), SIM_OP_MKDIR, key));
    SIM_CHECK(sim, op->outcome == SIM_APPLIED, "%s", sim_op_text(op));
  }
}
