/* snapshots.c - implements the client that creates, reads and deletes snapshots, and checks their
 * contents. */
#include "snapshots.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/replication/history_state.h"
#include "linked.h"
#include "storage/record/expiry.h"
#include "sync_request.h"
#include "tests/sim/checks/check.h"

#include <string.h>

#define SNAPSHOTS_MAX 4

typedef struct {
  guint64 position;
  gint64 taken_us;
  guint n_ops;      /* Number of operations that had begun when the snapshot was taken. */
  SimFloor *floors; /* Newest known version of each key when the snapshot was taken. */
  guint n_keys;
  /* Results of earlier reads of this snapshot. Maps each key to a description of its version,
   * and each directory followed by a slash to a checksum of its listing. Never iterated. */
  GHashTable *seen;
  /* The snapshot's name once its creation is acknowledged. It is NULL for an automatic snapshot,
   * and once deletion has been requested. */
  char *name;
} TrackedSnapshot;

struct SimSnapshots {
  gboolean is_running;
  GPtrArray
      *snapshots; /* All snapshots that the coordinator has taken, as TrackedSnapshot structs. */
  guint n_names;
  /* State of the read that is in progress. */
  TrackedSnapshot *snapshot;
  GString *listed;
  GByteArray *bytes;
};

static void tracked_snapshot_free(gpointer data) {
  TrackedSnapshot *snapshot = data;
  for (SimFloor *floor = snapshot->floors; floor < snapshot->floors + snapshot->n_keys; floor++)
    qfs_record_unref(floor->record);
  g_free(snapshot->floors);
  g_hash_table_unref(snapshot->seen);
  g_free(snapshot->name);
  g_free(snapshot);
}

SimSnapshots *sim_snapshots_new(Sim *sim) {
  if (!sim->options.history)
    return NULL;
  SimSnapshots *reader = g_new0(SimSnapshots, 1);
  reader->snapshots = g_ptr_array_new_with_free_func(tracked_snapshot_free);
  reader->listed = g_string_new(NULL);
  reader->bytes = g_byte_array_new();
  sim->config.has_history = TRUE;
  sim->config.history_s =
      sim_random_percent(&sim->random, 15) ? 0 : 1 + sim_random_below(&sim->random, 30);
  sim->config.snapshot_interval_ms = (guint)sim_random_spread(&sim->random, 20, 2000);
  if (sim->config.snapshot_interval_ms % 4 == 0) /* Some runs have a budget that they exceed. */
    sim->config.history_size = (guint64)sim->config.snapshot_interval_ms * 1024;
  return reader;
}

void sim_snapshots_free(SimSnapshots *reader) {
  if (reader == NULL)
    return;
  g_ptr_array_unref(reader->snapshots);
  g_string_free(reader->listed, TRUE);
  g_byte_array_unref(reader->bytes);
  g_free(reader);
}

static TrackedSnapshot *find(const SimSnapshots *reader, guint64 position) {
  for (guint i = reader->snapshots->len; i-- > 0;)
    if (((TrackedSnapshot *)reader->snapshots->pdata[i])->position == position)
      return reader->snapshots->pdata[i];
  return NULL;
}

static void track_snapshot(Sim *sim, guint64 position) {
  const GPtrArray *keys = sim->history->keys;
  TrackedSnapshot *snapshot = g_new(TrackedSnapshot, 1);
  *snapshot =
      (TrackedSnapshot){.position = position,
                        .taken_us = sim->now_us,
                        .n_ops = sim->history->ops->len,
                        .floors = g_new(SimFloor, keys->len),
                        .n_keys = keys->len,
                        .seen = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free)};
  for (guint i = 0; i < keys->len; i++) {
    const SimKey *key = keys->pdata[i];
    const gboolean is_known = key->floor != NULL && !sim_is_purged(key, key->floor);
    snapshot->floors[i] =
        (SimFloor){is_known ? qfs_record_ref(key->floor) : NULL, key->floor_invoke_us};
  }
  g_ptr_array_add(sim->snapshots->snapshots, snapshot);
  SIM_TRACE(sim, "snapshot %" G_GUINT64_FORMAT ":%" G_GUINT64_FORMAT " is taken",
            QFS_SEQ_EPOCH(position), QFS_SEQ_COUNTER(position));
}

/* The next two functions are the only ones here that access the coordinator's internals, and they
 * only find out which snapshots exist. */
gboolean sim_snapshots_is_invisible(Sim *sim, const QfsRecord *record) {
  guint64 until;
  g_autofree char *key = qfs_history_key_original(record->key, &until);
  if (key == NULL || sim->coordinator == NULL)
    return FALSE;
  const GPtrArray *snapshots = sim->coordinator->history->snapshots;
  for (guint i = 0; i < snapshots->len; i++) {
    const QfsSnapshotEntry *kept = snapshots->pdata[i];
    if (kept->state != SNAPSHOT_DELETING && qfs_snapshot_contains(kept, record->birth, until))
      return FALSE;
  }
  return TRUE;
}

void sim_snapshots_after_event(Sim *sim) {
  if (sim->snapshots == NULL || sim->coordinator == NULL)
    return;
  const GPtrArray *snapshots = sim->coordinator->history->snapshots;
  for (guint i = snapshots->len; i-- > 0;) {
    const QfsSnapshotEntry *kept = snapshots->pdata[i];
    if (find(sim->snapshots, kept->snapshot.position) != NULL)
      return;
    track_snapshot(sim, kept->snapshot.position);
  }
}

/* ---- Checking the contents of a snapshot ---- */

#define SNAPSHOT_FORMAT "snapshot %" G_GUINT64_FORMAT ":%" G_GUINT64_FORMAT
#define SNAPSHOT_ARGUMENTS(snapshot)                                                               \
  QFS_SEQ_EPOCH((snapshot)->position), QFS_SEQ_COUNTER((snapshot)->position)

/* Checks that `text` equals the result of any earlier read of `what` in this snapshot. Takes
 * ownership of `text`. */
static void check_as_before(Sim *sim, TrackedSnapshot *snapshot, const char *what, char *text) {
  const char *before = g_hash_table_lookup(snapshot->seen, what);
  SIM_CHECK(sim, before == NULL || strcmp(before, text) == 0,
            "in " SNAPSHOT_FORMAT ", '%s' is now %s but was %s in an earlier read",
            SNAPSHOT_ARGUMENTS(snapshot), what, text, before);
  g_hash_table_replace(snapshot->seen, g_strdup(what), text);
}

static char *describe(const QfsRecord *record) {
  if (record == NULL)
    return g_strdup("absent");
  return g_strdup_printf("@%" G_GUINT64_FORMAT " of op %u, size %" G_GUINT64_FORMAT,
                         record->timestamp, sim_op_of_ns(record->attr.ctime_ns), record->attr.size);
}

static const SimFloor *floor_of(const TrackedSnapshot *snapshot, const SimKey *key) {
  static const SimFloor of_later_key = {NULL, 0};
  return key->index < snapshot->n_keys ? &snapshot->floors[key->index] : &of_later_key;
}

static gboolean may_be_absent(const TrackedSnapshot *snapshot, const SimKey *key) {
  const SimFloor *floor = floor_of(snapshot, key);
  for (guint i = 0; i < key->ops->len; i++) {
    const SimOp *op = key->ops->pdata[i];
    if (op->id <= snapshot->n_ops && sim_op_removes(op, key) && sim_op_possible(op) &&
        (key->class == SIM_KEY_STAMPED || op->end_us > floor->invoke_us))
      return TRUE;
  }
  return !qfs_record_exists(floor->record);
}

/* Checks the version of `key` that a snapshot returned. `record` is NULL if the key was absent,
 * and `data` is NULL if the bytes were not read. */
static void check_version(Sim *sim, TrackedSnapshot *snapshot, SimKey *key, QfsRecord *record,
                          GBytes *data) {
  const SimFloor *floor = floor_of(snapshot, key);
  check_as_before(sim, snapshot, key->name, describe(record));
  if (record == NULL) {
    SIM_CHECK(sim, may_be_absent(snapshot, key),
              SNAPSHOT_FORMAT " lacks %s, although clients had already seen @%" G_GUINT64_FORMAT,
              SNAPSHOT_ARGUMENTS(snapshot), key->name, floor->record->timestamp);
    return;
  }
  SimOp reading = {.kind = SIM_OP_GET,
                   .key = key,
                   .invoke_us = snapshot->taken_us,
                   .end_us = sim->now_us,
                   .outcome = SIM_ANSWERED,
                   .floor = *floor,
                   .record = record};
  const SimOp *maker = sim_check_writer(sim, &reading, key, record);
  SIM_CHECK(sim, maker->id <= snapshot->n_ops,
            SNAPSHOT_FORMAT " shows %s from %s, which began after the snapshot was taken",
            SNAPSHOT_ARGUMENTS(snapshot), key->name, sim_op_text(maker));
  SIM_CHECK(sim, floor->record == NULL || record->timestamp >= floor->record->timestamp,
            SNAPSHOT_FORMAT " shows %s@%" G_GUINT64_FORMAT
                            ", although clients had already seen @%" G_GUINT64_FORMAT,
            SNAPSHOT_ARGUMENTS(snapshot), key->name, record->timestamp, floor->record->timestamp);
  if (record->kind == QFS_KIND_VALUE && data != NULL)
    sim_check_content(sim, &reading, record, data);
}

/* Returns TRUE if a read of a snapshot produced a result that can be checked. An automatic
 * snapshot may expire during the read, but a named snapshot must not disappear. */
static gboolean is_answered(Sim *sim, const TrackedSnapshot *snapshot, const QfsRequest *request) {
  SIM_CHECK(sim, request->status != QFS_STALE || snapshot->name == NULL || sim->loss_accepted,
            "'%s', which is " SNAPSHOT_FORMAT ", has disappeared", snapshot->name,
            SNAPSHOT_ARGUMENTS(snapshot));
  return !sim->loss_accepted && (request->status == QFS_OK || request->status == QFS_NOT_FOUND);
}

static void check_page(Sim *sim, TrackedSnapshot *snapshot, const QfsRequest *request,
                       GString *listed) {
  for (guint i = 0; i < request->list.entries->len; i++) {
    QfsRecord *record = request->list.entries->pdata[i];
    SimKey *key = sim_history_find_key(sim->history, record->key);
    if (key != NULL)
      check_version(sim, snapshot, key, record, NULL);
    g_string_append_printf(listed, "<%s>%" G_GUINT64_FORMAT, record->key, record->timestamp);
  }
  if (request->list.more)
    return;
  for (guint i = 0; i < sim->history->keys->len; i++) {
    SimKey *key = sim->history->keys->pdata[i];
    g_autofree char *entry = g_strdup_printf("<%s>", key->name),
                    *dir = qfs_dir_text(qfs_key_dir(key->name));
    if (strcmp(dir, request->key) == 0 && strstr(listed->str, entry) == NULL)
      check_version(sim, snapshot, key, NULL, NULL);
  }
  g_autofree char *what = g_strconcat(request->key, "/", NULL);
  check_as_before(sim, snapshot, what,
                  g_compute_checksum_for_string(G_CHECKSUM_MD5, listed->str, -1));
}

/* ---- requests ---- */

static QfsRequest *request_at(const TrackedSnapshot *snapshot, QfsRequestType type,
                              const char *key) {
  QfsRequest *request = qfs_request_new(type, key, NULL, NULL);
  request->snapshot = snapshot->position;
  return request;
}

static QfsRequest *read_request(const TrackedSnapshot *snapshot, QfsRecord *record,
                                guint64 offset) {
  QfsRequest *request = request_at(snapshot, QFS_REQUEST_READ, record->key);
  request->read.version = qfs_record_ref(record);
  request->read.offset = offset;
  request->read.length = 2 * QFS_CHUNK_SIZE;
  return request;
}

/* Returns the request for the listing page that follows `before`, or for the first page if
 * `before` is NULL. */
static QfsRequest *page_request(Sim *sim, const TrackedSnapshot *snapshot, const char *dir,
                                const QfsRequest *before) {
  QfsRequest *request = request_at(snapshot, QFS_REQUEST_LIST, dir);
  request->list.limit = (guint)sim_random_spread(&sim->random, 1, 64);
  if (before != NULL) {
    gsize dir_len;
    const char *name;
    qfs_key_split(((QfsRecord *)before->list.entries->pdata[before->list.entries->len - 1])->key,
                  &dir_len, &name);
    request->list.after = g_strdup(name);
  }
  return request;
}

/* Checks the answer to a read of a snapshot. Returns the next request of that read, or NULL if
 * the read is complete. */
static QfsRequest *read_on(Sim *sim, TrackedSnapshot *snapshot, const QfsRequest *request) {
  SimSnapshots *reader = sim->snapshots;
  if (!is_answered(sim, snapshot, request))
    return NULL;
  if (request->type == QFS_REQUEST_LIST) {
    if (request->list.after == NULL)
      g_string_truncate(reader->listed, 0);
    check_page(sim, snapshot, request, reader->listed);
    return request->list.more ? page_request(sim, snapshot, request->key, request) : NULL;
  }
  const gboolean is_get = request->type == QFS_REQUEST_GET;
  QfsRecord *record = request->status != QFS_OK ? NULL
                      : is_get                  ? request->record
                                                : request->read.version;
  if (is_get)
    g_byte_array_set_size(reader->bytes, 0);
  else
    g_byte_array_append(reader->bytes, g_bytes_get_data(request->read.data, NULL),
                        (guint)g_bytes_get_size(request->read.data));
  if (record != NULL && record->kind == QFS_KIND_VALUE && reader->bytes->len < record->attr.size)
    return read_request(snapshot, record, reader->bytes->len);
  g_autoptr(GBytes) data = g_bytes_new(reader->bytes->data, reader->bytes->len);
  check_version(sim, snapshot, sim_history_find_key(sim->history, request->key), record, data);
  return NULL;
}

static QfsRequest *snapshots_request(QfsSnapshotAction action, const char *name) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, name, NULL, NULL);
  request->snapshots.action = action;
  return request;
}

static void check_snapshots_are_there(Sim *sim, const GArray *snapshots) {
  for (guint i = 0; i < sim->snapshots->snapshots->len && !sim->loss_accepted; i++) {
    const TrackedSnapshot *snapshot = sim->snapshots->snapshots->pdata[i];
    const QfsSnapshot *listed_snapshot =
        snapshot->name != NULL ? qfs_snapshot_list_find_by_name(snapshots, snapshot->name) : NULL;
    SIM_CHECK(sim,
              snapshot->name == NULL ||
                  (listed_snapshot != NULL && listed_snapshot->position == snapshot->position),
              "snapshot %s is not listed", snapshot->name);
  }
}

static QfsRequest *end_request(Sim *sim, const QfsSnapshot *snapshot) {
  g_clear_pointer(&find(sim->snapshots, snapshot->position)->name, g_free);
  return snapshots_request(QFS_SNAPSHOTS_REMOVE, snapshot->name);
}

static const char *directory_of(const SimKey *key, char **to_free) {
  return *to_free = qfs_dir_text(qfs_key_dir(key->name));
}

/* Chooses the client's next request at random, given the list of existing snapshots. */
static QfsRequest *choose(Sim *sim, const GArray *snapshots) {
  SimSnapshots *reader = sim->snapshots;
  const guint roll = sim_random_below(&sim->random, 100);
  guint n_snapshots = 0;
  for (guint i = 0; i < snapshots->len; i++)
    n_snapshots += g_array_index(snapshots, QfsSnapshot, i).name != NULL;
  if (snapshots->len == 0 || (roll < 12 && n_snapshots < SNAPSHOTS_MAX)) {
    g_autofree char *name = g_strdup_printf("s%u", ++reader->n_names);
    return snapshots_request(QFS_SNAPSHOTS_CREATE, name);
  }
  const QfsSnapshot *listed_snapshot =
      &g_array_index(snapshots, QfsSnapshot, sim_random_below(&sim->random, snapshots->len));
  if (roll < 24 && listed_snapshot->name != NULL)
    return end_request(sim, listed_snapshot);
  if (roll == 24)
    return snapshots_request(QFS_SNAPSHOTS_REMOVE_AUTOMATIC, NULL);
  const SimKey *key =
      sim->history->keys->pdata[sim_random_below(&sim->random, sim->history->keys->len)];
  g_autofree char *dir = NULL;
  reader->snapshot = find(reader, listed_snapshot->position);
  return roll < 40 ? page_request(sim, reader->snapshot, directory_of(key, &dir), NULL)
                   : request_at(reader->snapshot, QFS_REQUEST_GET, key->name);
}

/* ---- the client ---- */

static void on_turn(Sim *sim, gpointer data);
static void on_answer(QfsRequest *request, gpointer data);

static void submit(Sim *sim, QfsRequest *request) {
  request->done = on_answer;
  request->user_data = sim;
  qfs_coordinator_submit(sim->coordinator, request);
}

static void think(Sim *sim) {
  sim_after(sim, sim_random_spread(&sim->random, SIM_MS, sim->fast ? 20 * SIM_MS : 300 * SIM_MS),
            on_turn, NULL);
}

static void on_answered(Sim *sim, gpointer data) {
  QfsRequest *request = data, *next = NULL;
  SimSnapshots *reader = sim->snapshots;
  const gboolean is_command = request->type == QFS_REQUEST_SNAPSHOTS;
  const guint64 id = is_command ? request->snapshots.id : request->snapshot;
  SIM_TRACE(sim,
            "snapshots: request %d/%u of '%s' at %" G_GUINT64_FORMAT ":%" G_GUINT64_FORMAT ": %s",
            request->type, is_command ? request->snapshots.action : request->flags.list,
            request->key != NULL ? request->key : "", QFS_SEQ_EPOCH(id), QFS_SEQ_COUNTER(id),
            qfs_status_name(request->status));
  if (!is_command) {
    next = reader->is_running ? read_on(sim, reader->snapshot, request) : NULL;
  } else if (request->status == QFS_OK && request->snapshots.action == QFS_SNAPSHOTS_CREATE) {
    find(reader, request->snapshots.id)->name = reader->is_running ? g_strdup(request->key) : NULL;
  } else if (request->snapshots.list != NULL && reader->is_running) {
    check_snapshots_are_there(sim, request->snapshots.list);
    next = choose(sim, request->snapshots.list);
  }
  qfs_request_free(request);
  if (next != NULL && sim_daemon_is_up(sim)) {
    submit(sim, next);
    return;
  }
  qfs_request_free(next);
  think(sim);
}

static void on_answer(QfsRequest *request, gpointer data) {
  sim_after(data, 0, on_answered, request);
}

static void on_turn(Sim *sim, gpointer data) {
  if (!sim->snapshots->is_running)
    return;
  if (sim_daemon_is_up(sim))
    submit(sim, snapshots_request(QFS_SNAPSHOTS_LIST, NULL));
  else
    think(sim);
}

void sim_snapshots_start(Sim *sim) {
  if (sim->snapshots == NULL)
    return;
  sim->snapshots->is_running = TRUE;
  think(sim);
}

void sim_snapshots_stop(Sim *sim) {
  if (sim->snapshots != NULL)
    sim->snapshots->is_running = FALSE;
}

/* ---- Checks of an idle store ---- */

static GArray *list_snapshots(Sim *sim, const char *when) {
  QfsRequest *request = sim_sync_request(sim, snapshots_request(QFS_SNAPSHOTS_LIST, NULL));
  SIM_CHECK(sim, request->status == QFS_OK, "listing the snapshots failed after %s: %s", when,
            qfs_status_name(request->status));
  GArray *snapshots = g_steal_pointer(&request->snapshots.list);
  qfs_request_free(request);
  return snapshots;
}

static void check_readable(Sim *sim, const TrackedSnapshot *snapshot, const QfsRequest *request) {
  SIM_CHECK(sim, is_answered(sim, snapshot, request) || request->status == QFS_STALE,
            "the store is idle, but '%s' in " SNAPSHOT_FORMAT " cannot be read: %s", request->key,
            SNAPSHOT_ARGUMENTS(snapshot), qfs_status_name(request->status));
}

static void read_to_end(Sim *sim, TrackedSnapshot *snapshot, QfsRequest *request) {
  while (request != NULL) {
    check_readable(sim, snapshot, sim_sync_request(sim, request));
    QfsRequest *next = read_on(sim, snapshot, request);
    qfs_request_free(request);
    request = next;
  }
}

/* Checks that each file's link count in the snapshot equals its number of names, because both
 * change in one transaction. */
static void check_links(Sim *sim, const TrackedSnapshot *snapshot) {
  g_autoptr(GPtrArray) keys = sim_linked_keys(sim), files = qfs_records_new();
  for (guint i = 0; i < keys->len; i++) {
    if (((const char *)keys->pdata[i])[0] == '/')
      continue;
    QfsRequest *request =
        sim_sync_request(sim, request_at(snapshot, QFS_REQUEST_GET, keys->pdata[i]));
    const QfsStatus status = request->status;
    check_readable(sim, snapshot, request);
    if (status == QFS_OK)
      g_ptr_array_add(files, qfs_record_ref(request->record));
    qfs_request_free(request);
    if (status == QFS_STALE)
      return;
  }
  for (guint i = 0; i < files->len; i++) {
    const QfsRecord *file = files->pdata[i];
    guint names = 0;
    for (guint k = 0; k < files->len; k++)
      names += ((const QfsRecord *)files->pdata[k])->number == file->number;
    SIM_CHECK(sim, names == MAX(file->attr.nlink, 1),
              "in " SNAPSHOT_FORMAT ", %s has %u names but the link count %u",
              SNAPSHOT_ARGUMENTS(snapshot), file->key, names, file->attr.nlink);
  }
}

/* Returns the birth of the version of `key` in a snapshot, 0 if there is none, or G_MAXUINT64 if the
 * snapshot has expired. */
static guint64 birth_at(Sim *sim, guint64 position, const char *key) {
  QfsRequest *get = sim_sync_request(
      sim, request_at(&(TrackedSnapshot){.position = position}, QFS_REQUEST_GET, key));
  const guint64 birth = get->status == QFS_OK      ? get->record->birth
                        : get->status == QFS_STALE ? G_MAXUINT64
                                                   : 0;
  qfs_request_free(get);
  return birth;
}

/* Checks that each name that differs from the later snapshot `to`, or from the current state if that
 * is 0, is reported as changed. */
static void check_changes(Sim *sim, const TrackedSnapshot *snapshot, guint64 to) {
  QfsRequest *request = snapshots_request(QFS_SNAPSHOTS_CHANGES, "");
  request->snapshots.id = snapshot->position;
  request->snapshots.until = to;
  SIM_CHECK(sim, sim_sync_request(sim, request)->status == QFS_OK || request->status == QFS_STALE,
            "the search for changes failed: %s", qfs_status_name(request->status));
  g_autoptr(GHashTable) changed = g_hash_table_new(g_str_hash, g_str_equal);
  gsize size;
  const char *found = g_bytes_get_data(request->snapshots.report, &size);
  for (gsize at = 0; at < size; at += strlen(found + at) + 1)
    g_hash_table_add(changed, (char *)found + at);
  g_autoptr(GPtrArray) linked = sim_linked_keys(sim);
  for (guint i = 0; request->status == QFS_OK && i < linked->len + sim->history->keys->len; i++) {
    const char *key = i < linked->len
                          ? linked->pdata[i]
                          : ((SimKey *)sim->history->keys->pdata[i - linked->len])->name;
    if (key[0] == '/' || g_hash_table_contains(changed, key))
      continue;
    const guint64 before = birth_at(sim, snapshot->position, key), after = birth_at(sim, to, key);
    SIM_CHECK(sim, before == after || MAX(before, after) == G_MAXUINT64,
              "%s has changed since " SNAPSHOT_FORMAT ", but is not reported", key,
              SNAPSHOT_ARGUMENTS(snapshot));
  }
  qfs_request_free(request);
}

/* Checks that a trash entry is readable, and has the bytes of the version that it claims to be. This
 * covers deleted files and the values that the clients have replaced or truncated. */
static void check_trash_entry(Sim *sim, const QfsRecord *entry) {
  TrackedSnapshot trash = {0};
  g_autofree char *name = qfs_history_key_original(entry->key, &trash.position);
  SimKey *key = sim_history_find_key(sim->history, name);
  trash.position |= QFS_SNAPSHOT_TRASH;
  if (qfs_trash_entry_is_replaced(entry)) {
    SIM_CHECK(sim,
              entry->kind == QFS_KIND_VALUE && entry->attr.size > 0 && qfs_expiry_of(entry) == 0,
              "the trash has a replaced value of %s that is not worth keeping", name);
    if (qfs_key_is_in(name, QFS_LINK_DIR)) {
      g_free(name);
      name = qfs_key_in(entry->number, "name");
    }
  }
  QfsRequest *get = sim_sync_request(sim, request_at(&trash, QFS_REQUEST_GET, name));
  check_readable(sim, &trash, get);
  if (get->status == QFS_OK && get->record->kind == QFS_KIND_VALUE) {
    QfsRequest *read = read_request(&trash, get->record, 0);
    read->read.length = get->record->attr.size;
    check_readable(sim, &trash, sim_sync_request(sim, read));
    SimOp reading = {.kind = SIM_OP_GET,
                     .key = key,
                     .end_us = sim->now_us,
                     .outcome = SIM_ANSWERED,
                     .record = get->record};
    if (read->status == QFS_OK && key != NULL)
      sim_check_content(sim, &reading, get->record, read->read.data);
    qfs_request_free(read);
  }
  qfs_request_free(get);
}

static void check_trash(Sim *sim) {
  g_autoptr(GHashTable) seen = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
  for (guint node = 1; node <= sim->nodes_n; node++) {
    g_autoptr(GPtrArray) records = sim_disk_historical_records(&sim->disk[node]);
    for (guint i = 0; i < records->len; i++) {
      const QfsRecord *record = records->pdata[i];
      if (qfs_record_is_trash_entry(record) && g_hash_table_add(seen, g_strdup(record->key)))
        check_trash_entry(sim, record);
    }
  }
}

void sim_snapshots_check(Sim *sim, const char *when) {
  if (sim->snapshots == NULL)
    return;
  g_autoptr(GArray) snapshots = list_snapshots(sim, when);
  check_snapshots_are_there(sim, snapshots);
  for (guint i = 0; i < snapshots->len; i++) {
    const QfsSnapshot *listed_snapshot = &g_array_index(snapshots, QfsSnapshot, i);
    TrackedSnapshot *snapshot = find(sim->snapshots, listed_snapshot->position);
    if (listed_snapshot->name == NULL && sim_random_below(&sim->random, snapshots->len) >= 3)
      continue;
    for (guint k = 0; k < sim->history->keys->len; k++)
      read_to_end(
          sim, snapshot,
          request_at(snapshot, QFS_REQUEST_GET, ((SimKey *)sim->history->keys->pdata[k])->name));
    read_to_end(sim, snapshot, page_request(sim, snapshot, "", NULL));
    check_links(sim, snapshot);
    check_changes(sim, snapshot, i + 1 < snapshots->len ? listed_snapshot[1].position : 0);
  }
  check_trash(sim);
}

/* Returns TRUE if only an expiry mark remains. That outlasts the last deletion by QFS_REMOVAL_PAUSE_S and one
 * sweep, because the removal might go on. */
static gboolean check_no_history(Sim *sim, gboolean allows_mark) {
  gboolean has_mark = FALSE;
  for (guint i = 1; i <= sim->nodes_n; i++) {
    g_autoptr(GPtrArray) records = sim_disk_historical_records(&sim->disk[i]);
    for (guint k = 0; k < records->len; k++) {
      const QfsRecord *record = records->pdata[k];
      const gboolean remains = qfs_key_is_history(record->key) && qfs_record_exists(record);
      has_mark |= remains;
      SIM_CHECK(sim, !remains || (allows_mark && qfs_is_expiry_mark(record)),
                "node %u still has the historical version %s although no snapshot remains", i,
                record->key);
    }
  }
  return has_mark;
}

void sim_snapshots_delete_all(Sim *sim) {
  if (sim->snapshots == NULL)
    return;
  g_autoptr(GArray) snapshots = list_snapshots(sim, "all other checks");
  for (guint i = 0; i < snapshots->len; i++)
    if (g_array_index(snapshots, QfsSnapshot, i).name != NULL)
      SIM_CHECK(sim,
                sim_sync_request_status(
                    sim, end_request(sim, &g_array_index(snapshots, QfsSnapshot, i))) == QFS_OK,
                "deleting a named snapshot failed");
  SIM_CHECK(sim,
            sim_sync_request_status(sim, snapshots_request(QFS_SNAPSHOTS_REMOVE_AUTOMATIC, NULL)) ==
                QFS_OK,
            "deleting the automatic snapshots failed");
  sim_run_for(sim, 10 * SIM_SECOND);
  if (check_no_history(sim, TRUE)) {
    sim_run_for(sim, QFS_REMOVAL_PAUSE_S * SIM_SECOND);
    check_no_history(sim, FALSE);
  }
}
