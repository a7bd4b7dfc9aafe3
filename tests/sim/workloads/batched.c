/* batched.c - the clients and the checks of the workload of batches. See batched.h. */
#include "batched.h"

#include "storage/record/expiry.h"
#include "sync_request.h"
#include "tests/sim/scenarios/harness.h"

#include <string.h>
#include <sys/stat.h>

#define CLIENTS 2
#define KEYS 6
#define BATCHES_MAX 60

static const char *const keys[KEYS] = {"batched0", "batched1", "batched2",
                                       "batched3", "batched4", "batched5"};

/* A batch that changes keys. Its values are its number. Number 0 stands for the empty store. */
typedef struct {
  Sim *sim;
  guint parent;       /* The batch whose result this one has read. */
  guint writer[KEYS]; /* The batch whose value each key has afterwards, or 0 if it is absent. */
  guint power_losses; /* The number of power failures before the parent was read. */
  gboolean is_void;   /* It is a dry run, must fail, or has been refused. */
  gboolean must_fail, has_shown;
} Batch;

struct SimBatched {
  SimRandom random;
  Batch batches[BATCHES_MAX + 1];
  guint n_batches, left, busy;
  guint newest; /* The last batch that an answer has shown. */
};

/* A read of all keys, and the state of the run when it was submitted. */
typedef struct {
  Sim *sim;
  guint newest, power_losses;
} Read;

SimBatched *sim_batched_new(Sim *sim) {
  SimRandom own = {sim->options.seed ^ G_GUINT64_CONSTANT(0x6261746368)};
  if (sim->options.unlimited || !sim_random_percent(&own, 20))
    return NULL;
  SimBatched *batched = g_new0(SimBatched, 1);
  batched->random = own;
  return batched;
}

/* ---- The checks ---- */

static guint32 mode_of(guint batch) {
  return 0600 + batch;
}

static gint64 deadline_of(guint batch) {
  return batch % 3 == 0 ? (G_GINT64_CONSTANT(1) << 50) + batch : 0;
}

static gboolean follows(const SimBatched *batched, guint batch, guint ancestor) {
  while (batch > ancestor)
    batch = batched->batches[batch].parent;
  return batch == ancestor;
}

/* Returns TRUE if no power failure can have undone the batch. */
static gboolean must_last(const Sim *sim, guint batch) {
  return sim->batched->batches[batch].power_losses == sim->power_losses;
}

static void note_shown(Sim *sim, guint batch) {
  SimBatched *batched = sim->batched;
  const guint newest = batched->newest;
  SIM_CHECK(sim, !batched->batches[batch].is_void, "batch %u must not have taken effect", batch);
  SIM_CHECK(sim,
            !must_last(sim, batch) || !must_last(sim, newest) ||
                follows(batched, MAX(batch, newest), MIN(batch, newest)),
            "batches %u and %u have both passed the check of one version", batch, newest);
  batched->batches[batch].has_shown = TRUE;
  batched->newest = MAX(batch, newest);
}

static guint writer_of(const QfsRecord *record) {
  return qfs_record_exists(record) ? *(const guint8 *)g_bytes_get_data(record->tail, NULL) : 0;
}

/* Checks the records of all keys, and returns the batch that has left them. */
static guint judge_state(const Read *read, QfsRecord *const *records) {
  Sim *sim = read->sim;
  const guint last = writer_of(records[0]);
  note_shown(sim, last);
  SIM_CHECK(sim, !must_last(sim, read->newest) || follows(sim->batched, last, read->newest),
            "a read shows batch %u after batch %u", last, read->newest);
  for (guint i = 0; i < KEYS; i++) {
    const guint writer = sim->batched->batches[last].writer[i];
    SIM_CHECK(sim, writer_of(records[i]) == writer, "after batch %u, %s is from batch %u, not %u",
              last, keys[i], writer_of(records[i]), writer);
    SIM_CHECK(sim,
              writer == 0 || (records[i]->attr.mode == (S_IFREG | mode_of(writer)) &&
                              qfs_expiry_of(records[i]) == deadline_of(writer)),
              "%s lacks the mode or the deadline of batch %u", keys[i], writer);
  }
  return last;
}

/* ---- The clients ---- */

static void on_turn(Sim *sim, gpointer unused);

static void end_turn(Sim *sim, QfsRequest *request) {
  const gint64 pause_us = sim->fast ? 4 * SIM_MS : 100 * SIM_MS;
  qfs_request_free(request);
  sim->batched->busy--;
  sim_after(sim, sim_random_range(&sim->batched->random, 1, 2 * pause_us), on_turn, NULL);
}

static void changed(QfsRequest *request, gpointer data) {
  Batch *batch = data;
  Sim *sim = batch->sim;
  const guint number = (guint)(batch - sim->batched->batches);
  const QfsStatus status = request->status;
  SIM_TRACE(sim, "batched: batch %u after %u: %s", number, batch->parent, qfs_status_name(status));
  SIM_CHECK(sim, status != QFS_OK || !batch->must_fail, "batch %u must have failed", number);
  batch->is_void |= status != QFS_OK && status != QFS_UNKNOWN;
  if (batch->has_shown || (status == QFS_OK && !request->batch.is_dry_run))
    note_shown(sim, number);
  end_turn(sim, request);
}

static QfsRequest *put_step(guint key, guint batch) {
  const char value[] = {(char)batch, '\0'};
  QfsRequest *step = harness_put_step(keys[key], value);
  step->flags.write |= QFS_WRITE_MODE;
  step->write.mode = mode_of(batch);
  step->write.deadline_ms = deadline_of(batch);
  return step;
}

/* Returns a random step for a key that has the version `record`, and notes its effect in the batch. */
static QfsRequest *draw_step(SimBatched *batched, guint key, const QfsRecord *record,
                             gboolean must_change) {
  SimRandom *random = &batched->random;
  Batch *batch = &batched->batches[batched->n_batches];
  const guint64 timestamp = qfs_record_exists(record) ? record->timestamp : 0;
  const gboolean fails = sim_random_percent(random, 8);
  if (!must_change && sim_random_percent(random, 50)) {
    batch->must_fail |= fails;
    return harness_check_step(keys[key], fails ? 1 : timestamp);
  }
  batch->writer[key] = sim_random_percent(random, 30) ? 0 : batched->n_batches;
  if (batch->writer[key] == 0)
    return harness_delete_step(keys[key]);
  QfsRequest *step = put_step(key, batched->n_batches);
  if (timestamp != 0 && sim_random_percent(random, 30)) {
    step->flags.write |= QFS_WRITE_TIMESTAMP;
    step->write.timestamp = fails ? 1 : timestamp + 1;
    batch->must_fail |= fails;
  }
  return step;
}

/* Every batch writes at least two keys. A single write has no intent that repeats its predecessors, so
 * like a put it may outlive them in a power failure. */
static QfsRequest *draw_batch(const Read *read, guint parent, QfsRecord *const *records) {
  SimBatched *batched = read->sim->batched;
  Batch *batch = &batched->batches[++batched->n_batches];
  *batch = (Batch){.sim = read->sim, .parent = parent, .power_losses = read->power_losses};
  memcpy(batch->writer, batched->batches[parent].writer, sizeof batch->writer);
  batch->writer[0] = batched->n_batches;
  GPtrArray *steps = g_ptr_array_new();
  QfsRequest *first = put_step(0, batched->n_batches);
  first->flags.write |= QFS_WRITE_IF_TIMESTAMP;
  first->write.if_timestamp = parent != 0 ? records[0]->timestamp : 0;
  g_ptr_array_add(steps, first);
  const guint second = 1 + sim_random_below(&batched->random, KEYS - 1);
  for (guint i = 1; i < KEYS; i++)
    if (i == second || sim_random_percent(&batched->random, 50))
      g_ptr_array_add(steps, draw_step(batched, i, records[i], i == second));
  QfsRequest *request = qfs_batch_request_new(steps, changed, batch);
  request->batch.is_dry_run = sim_random_percent(&batched->random, 10);
  batch->is_void = batch->must_fail || request->batch.is_dry_run;
  return request;
}

/* A step that requires its key to be absent returns the version that it has found. */
static void read_ended(QfsRequest *request, gpointer data) {
  g_autofree Read *read = data;
  Sim *sim = read->sim;
  if (request->status != QFS_OK && request->status != QFS_STALE) {
    end_turn(sim, request);
    return;
  }
  QfsRecord *records[KEYS];
  for (guint i = 0; i < KEYS; i++)
    records[i] = ((QfsRequest *)request->batch.steps->pdata[i])->record;
  QfsRequest *batch = draw_batch(read, judge_state(read, records), records);
  qfs_request_free(request);
  qfs_coordinator_submit(sim->coordinator, batch);
}

static void on_turn(Sim *sim, gpointer unused) {
  SimBatched *batched = sim->batched;
  if (batched->left == 0)
    return;
  batched->busy++;
  if (!sim_daemon_is_up(sim)) {
    end_turn(sim, NULL);
    return;
  }
  Read *read = g_new(Read, 1);
  *read = (Read){sim, batched->newest, sim->power_losses};
  GPtrArray *steps = g_ptr_array_new();
  for (guint i = 0; i < KEYS; i++)
    g_ptr_array_add(steps, harness_check_step(keys[i], 0));
  batched->left--;
  qfs_coordinator_submit(sim->coordinator, qfs_batch_request_new(steps, read_ended, read));
}

void sim_batched_start(Sim *sim) {
  if (sim->batched == NULL)
    return;
  sim->batched->left = (sim->sqlite ? BATCHES_MAX / 3 : BATCHES_MAX) - sim->batched->n_batches;
  for (guint i = 0; i < CLIENTS; i++)
    sim_after(sim, SIM_MS, on_turn, NULL);
}

static gboolean is_idle(Sim *sim) {
  return sim->batched->busy == 0;
}

void sim_batched_stop(Sim *sim) {
  if (sim->batched == NULL)
    return;
  sim->batched->left = 0;
  SIM_CHECK(sim, sim_run_until(sim, is_idle, 60 * SIM_SECOND), "the batches did not finish");
}

/* ---- The idle store ---- */

void sim_batched_check(Sim *sim, const char *when) {
  if (sim->batched == NULL)
    return;
  const Read read = {sim, sim->batched->newest, sim->power_losses};
  g_autoptr(GPtrArray) records = qfs_records_new();
  for (guint i = 0; i < KEYS; i++) {
    QfsRequest *get = sim_sync_request(sim, qfs_request_new(QFS_REQUEST_GET, keys[i], NULL, NULL));
    SIM_CHECK(sim, get->status == QFS_OK || get->status == QFS_NOT_FOUND,
              "after %s, %s cannot be read: %s", when, keys[i], qfs_status_name(get->status));
    g_ptr_array_add(records, g_steal_pointer(&get->record));
    qfs_request_free(get);
  }
  judge_state(&read, (QfsRecord *const *)records->pdata);
}
