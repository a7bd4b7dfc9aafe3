/* expiring.c - the clients and the checks of the expiry workload. See expiring.h. */
#include "expiring.h"

#include "storage/record/expiry.h"
#include "sync_request.h"

#include <sys/stat.h>

#define CLIENTS 3
#define KEYS 3

static const char *const keys[KEYS] = {"expiring0", "expiring1", "expiring2"};

/* The last file of a key whose expiry was acknowledged. */
typedef struct {
  guint64 number;     /* 0 if there is none. */
  guint power_losses; /* The number of power failures before the expiry was requested. */
} Gone;

struct SimExpiring {
  SimRandom random;
  guint left, busy;
  Gone gone[KEYS];
};

/* A request, and the state of the run when it was submitted. */
typedef struct {
  Sim *sim;
  guint key, power_losses;
  gint64 wall_ms, wall_offset_ms;
  Gone gone;
} Ask;

SimExpiring *sim_expiring_new(Sim *sim) {
  SimRandom own = {sim->options.seed ^ G_GUINT64_CONSTANT(0x657870697279)};
  if (!sim_random_percent(&own, 30))
    return NULL;
  SimExpiring *expiring = g_new0(SimExpiring, 1);
  expiring->random = own;
  return expiring;
}

static void check_stays_gone(Sim *sim, const Gone *gone, const QfsRecord *record) {
  SIM_CHECK(sim,
            !qfs_record_exists(record) || record->number != gone->number ||
                gone->power_losses != sim->power_losses || sim->options.unlimited,
            "%s@%" G_GUINT64_FORMAT " has returned after its expiry", record->key,
            record->timestamp);
}

/* ---- The clients ---- */

static void on_turn(Sim *sim, gpointer unused);

static gint64 pause_us(const Sim *sim) {
  return sim->fast ? 2 * SIM_MS : 60 * SIM_MS;
}

static void again(Sim *sim) {
  sim_after(sim, sim_random_range(&sim->expiring->random, 1, 2 * pause_us(sim)), on_turn, NULL);
}

static void judge(const Ask *ask, const QfsRequest *request) {
  Sim *sim = ask->sim;
  const gint64 deadline_ms = qfs_expiry_of(request->change.replaced);
  check_stays_gone(sim, &ask->gone, request->record);
  check_stays_gone(sim, &ask->gone, request->change.replaced);
  if (request->type == QFS_REQUEST_REMOVE) {
    SIM_CHECK(sim, deadline_ms != 0 && deadline_ms <= sim->greatest_wall_ms,
              "%s has expired before its deadline", request->key);
    sim->expiring->gone[ask->key] = (Gone){request->change.replaced->number, ask->power_losses};
  } else if (request->type != QFS_REQUEST_GET && ask->wall_offset_ms == sim->wall_offset_ms) {
    SIM_CHECK(sim, deadline_ms == 0 || deadline_ms > ask->wall_ms,
              "%s was renewed or replaced after its deadline", request->key);
  }
}

static void answered(QfsRequest *request, gpointer data) {
  g_autofree Ask *ask = data;
  Sim *sim = ask->sim;
  SIM_TRACE(sim, "expiring: request %d for %s: %s", request->type, request->key,
            qfs_status_name(request->status));
  if (request->status == QFS_OK)
    judge(ask, request);
  qfs_request_free(request);
  sim->expiring->busy--;
  again(sim);
}

static QfsRequest *draw_request(SimRandom *random, Ask *ask) {
  static const QfsRequestType types[] = {QFS_REQUEST_WRITE, QFS_REQUEST_SETATTR, QFS_REQUEST_REMOVE,
                                         QFS_REQUEST_GET};
  QfsRequest *request = qfs_request_new(types[sim_random_below(random, G_N_ELEMENTS(types))],
                                        keys[ask->key], answered, ask);
  const gint64 deadline_ms =
      sim_random_percent(random, 90)
          ? ask->wall_ms + sim_random_range(random, 1, 4 * pause_us(ask->sim) / SIM_MS)
          : 0;
  if (request->type == QFS_REQUEST_WRITE) {
    request->flags.write = QFS_WRITE_REPLACE | QFS_WRITE_PUT | QFS_WRITE_CREATE;
    request->write.file.attr.mode = S_IFREG | 0644;
    request->write.data = g_bytes_new_static("token", 5);
    request->write.deadline_ms = deadline_ms;
  } else if (request->type == QFS_REQUEST_SETATTR) {
    request->setattr.mask = QFS_ATTR_DEADLINE;
    request->setattr.deadline_ms = deadline_ms;
  } else if (request->type == QFS_REQUEST_REMOVE) {
    request->flags.remove = QFS_REMOVE_EXPIRED;
  }
  return request;
}

static void on_turn(Sim *sim, gpointer unused) {
  SimExpiring *expiring = sim->expiring;
  if (expiring->left == 0)
    return;
  if (!sim_daemon_is_up(sim)) {
    again(sim);
    return;
  }
  const guint key = sim_random_below(&expiring->random, KEYS);
  Ask *ask = g_new(Ask, 1);
  *ask = (Ask){.sim = sim,
               .key = key,
               .power_losses = sim->power_losses,
               .wall_ms = sim->env.wall_ms(&sim->env),
               .wall_offset_ms = sim->wall_offset_ms,
               .gone = expiring->gone[key]};
  expiring->left--;
  expiring->busy++;
  qfs_coordinator_submit(sim->coordinator, draw_request(&expiring->random, ask));
}

void sim_expiring_start(Sim *sim) {
  if (sim->expiring == NULL)
    return;
  sim->expiring->left = sim->sqlite ? 60 : 200;
  for (guint i = 0; i < CLIENTS; i++)
    again(sim);
}

static gboolean is_idle(Sim *sim) {
  return sim->expiring->busy == 0;
}

void sim_expiring_stop(Sim *sim) {
  if (sim->expiring == NULL)
    return;
  sim->expiring->left = 0;
  SIM_CHECK(sim, sim_run_until(sim, is_idle, 60 * SIM_SECOND),
            "the requests of the expiry workload did not finish");
}

/* ---- The idle store ---- */

static gboolean has_same_key(gconstpointer a, gconstpointer b) {
  return g_str_equal(((const QfsRecord *)a)->key, ((const QfsRecord *)b)->key);
}

void sim_expiring_check(Sim *sim, const char *when) {
  if (sim->expiring == NULL)
    return;
  g_autoptr(GPtrArray) index = sim_sync_list(sim, QFS_EXPIRY_DIR);
  for (guint i = 0; i < KEYS; i++) {
    QfsRequest *get = sim_sync_request(sim, qfs_request_new(QFS_REQUEST_GET, keys[i], NULL, NULL));
    SIM_CHECK(sim, get->status == QFS_OK || get->status == QFS_NOT_FOUND,
              "after %s, %s cannot be read: %s", when, keys[i], qfs_status_name(get->status));
    check_stays_gone(sim, &sim->expiring->gone[i], get->record);
    g_autoptr(QfsRecord) entry = qfs_expiry_entry(get->record);
    SIM_CHECK(sim,
              entry == NULL || g_ptr_array_find_with_equal_func(index, entry, has_same_key, NULL),
              "after %s, the deadline of %s is not listed", when, keys[i]);
    qfs_request_free(get);
  }
}
