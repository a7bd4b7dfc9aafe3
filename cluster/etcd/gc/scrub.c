/* scrub.c - checks the entries, the files and the blobs of a store against each other. */
#include "cluster/etcd/gc/scrub.h"
#include "cluster/engine_status.h"
#include "cluster/etcd/protocol/codec.h"
#include "cluster/etcd/protocol/trash_row.h"
#include "cluster/etcd/values/blobs.h"
#include "storage/record/hash.h"

#include <string.h>

#define CHECKS_AT_ONCE 8
#define NAMES_MAX 100
#define RETRY_US (G_USEC_PER_SEC / 2)
#define ENTRIES_PERCENT 10

typedef struct {
  guint64 number;
  guint count;
  char *key; /* The key of one of the links. */
} Links;

typedef struct Check Check;
/* One step of a check. `send` sends its request, and `take` handles the reply. The check ends
 * unless `take` chooses a next step. */
typedef struct {
  EtcdFuture *(*send)(Check *check);
  void (*take)(Check *check, const EtcdReply *reply);
} Step;

/* The check of one directory entry, file or trash entry. */
struct Check {
  EtcdScrub *scrub;
  const Step *step;
  EtcdFuture *future;
  gboolean bucket_fails; /* The last attempt to read a blob from the object store has failed. */

  char *key;       /* The key of the record, or NULL if it is unknown. */
  gint64 revision; /* The mod_revision of the record. */
  guint64 number;  /* In the second pass, the number of the file. */
  guint64 until;   /* In the third pass, the UNTIL of the trash entry. */
  QfsRecord *record;
  GPtrArray *problems; /* Descriptions of the damage found so far. */

  /* The state of the verification of a large value. */
  EtcdRegion *region;
  guint64 next_region;
  guint first, end; /* The chunks [first, end) of the region are being read from one blob. */
  const char *blob_fault;
  guint64 stored; /* Number of bytes in the chunks that were visited. */
  /* `stored` is unreliable, because the value has changed during the check or a region is
   * corrupt. */
  gboolean has_changed;

  /* The state of the walk to the root, which finds the path. */
  GString *path;
  guint64 ancestor;
  guint depth;
  gint64 moves_revision;
};

static const Step check_entry, check_file, load_region, read_blob, confirm_blob, find_ancestor;

static gboolean is_in_trash(const Check *check) {
  return check->scrub->pass == ETCD_SCRUB_TRASH;
}

/* Returns the etcd key of the record that is being checked. */
static EtcdKey record_key(const Check *check) {
  return is_in_trash(check) ? etcd_trash_key(ETCD_TRASH, check->key, check->until)
                            : etcd_file_key(ETCD_ENTRIES, check->key);
}

static void go_to(Check *check, const Step *step) {
  check->step = step;
}

G_GNUC_PRINTF(2, 3)
static void add_problem(Check *check, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  g_ptr_array_add(check->problems, g_strdup_vprintf(format, arguments));
  va_end(arguments);
}

static void get(EtcdTxn *txn, EtcdKey key) {
  etcd_get(txn->then, key.text, NULL);
}

static GBytes *value_of(const EtcdReply *reply, guint range) {
  const EtcdRow *row = etcd_row(reply, range, 0);
  return row != NULL ? row->value : NULL;
}

static gint64 revision_of(const EtcdReply *reply, guint range) {
  const EtcdRow *row = etcd_row(reply, range, 0);
  return row != NULL ? row->revision : 0;
}

/* Returns the newly allocated record key in a value of ETCD_PLACES, or NULL if the value is NULL or
 * corrupt. */
static char *read_place(GBytes *value) {
  EtcdReader in = value != NULL ? etcd_reader(value) : (EtcdReader){0};
  g_autofree char *key = etcd_read_text(&in);
  return in.is_damaged ? NULL : g_steal_pointer(&key);
}

static QfsRecord *read_record(const char *key, GBytes *value) {
  return value != NULL ? etcd_record_decode(key, value, NULL, 0, NULL) : NULL;
}

/* ---- Walking to the root ---- */

/* Ends the checks of a record. If they found damage, starts the walk to the root, which builds the
 * path for the report. With `must_reach_root`, an intact record is walked too, to detect a cycle of
 * directories. */
static void walk_to_root(Check *check, gboolean must_reach_root) {
  if (check->problems->len == 0 && !must_reach_root)
    return;
  const Links *links = g_hash_table_lookup(check->scrub->links, &check->number);
  const char *key = links != NULL ? links->key : check->key;
  check->ancestor = qfs_key_dir(key);
  check->path = g_string_new(check->ancestor != 0 ? qfs_key_name(key) : *key != '\0' ? key : ".");
  if (check->ancestor > QFS_ROOT_NUMBER)
    go_to(check, &find_ancestor);
}

static EtcdFuture *send_ancestor(Check *check) {
  EtcdTxn *txn = etcd_txn_new();
  get(txn, etcd_key(ETCD_PLACES, check->ancestor));
  etcd_get(txn->then, ETCD_MOVES, NULL);
  return etcd_send(check->scrub->io, txn);
}

static void take_ancestor(Check *check, const EtcdReply *reply) {
  g_autofree char *key = read_place(value_of(reply, 0));
  if (check->depth++ == 0)
    check->moves_revision = revision_of(reply, 1);
  /* The walk cannot reach the root. A missing ancestor is not reported here, because the first pass
   * reports the entries in it. A cycle is reported only if no directory has moved during the walk,
   * because a move can look like one. */
  if (key == NULL || check->ancestor == check->number || check->depth > QFS_DEPTH_MAX) {
    if (check->ancestor == check->number && g_strcmp0(key, check->key) == 0 &&
        check->moves_revision == revision_of(reply, 1))
      add_problem(check, "the directory is inside itself, and not reachable from the root");
    g_autofree char *unknown = g_strdup_printf("#%" G_GUINT64_FORMAT "/", check->ancestor);
    g_string_prepend(check->path, unknown);
    return;
  }
  g_string_prepend(g_string_prepend_c(check->path, '/'), qfs_key_name(key));
  check->ancestor = qfs_key_dir(key);
  if (check->ancestor > QFS_ROOT_NUMBER)
    go_to(check, &find_ancestor);
}

static const Step find_ancestor = {send_ancestor, take_ancestor};

/* ---- The first pass: entries ---- */

static EtcdFuture *send_entry(Check *check) {
  EtcdTxn *txn = etcd_txn_new();
  etcd_get(txn->then, etcd_file_key(ETCD_ENTRIES, check->key).text, NULL)->keys_only = TRUE;
  get(txn, etcd_key(ETCD_PLACES, qfs_key_dir(check->key)));
  get(txn, etcd_key(ETCD_PLACES, check->record->number));
  return etcd_send(check->scrub->io, txn);
}

static void take_entry(Check *check, const EtcdReply *reply) {
  /* Skip an entry that has changed since the scan read it, because the host that changed it has
   * just checked it. */
  if (revision_of(reply, 0) != check->revision)
    return;
  g_autofree char *place = read_place(value_of(reply, 2));
  g_autofree char *file = qfs_record_is_link(check->record) ? qfs_record_link_target(check->record)
                                                            : g_strdup(check->key);
  if (qfs_key_dir(check->key) > QFS_ROOT_NUMBER && value_of(reply, 1) == NULL)
    add_problem(check, "its directory does not exist");
  if (g_strcmp0(place, file) != 0)
    add_problem(check, "the etcd key %s, which locates the file, is missing or wrong",
                etcd_key(ETCD_PLACES, check->record->number).text);
  walk_to_root(check, FALSE);
}

static const Step check_entry = {send_entry, take_entry};

static void links_free(gpointer links) {
  g_free(((Links *)links)->key);
  g_free(links);
}

static void count_link(EtcdScrub *scrub, const QfsRecord *link) {
  Links *links = g_hash_table_lookup(scrub->links, &link->number);
  if (links == NULL) {
    links = g_new(Links, 1);
    *links = (Links){link->number, 0, g_strdup(link->key)};
    g_hash_table_insert(scrub->links, &links->number, links);
  }
  links->count++;
}

static void begin_entry(Check *check, const EtcdRow *row) {
  check->scrub->entries++;
  check->key = g_strdup(etcd_key_file(row->key));
  check->revision = row->revision;
  check->record = read_record(check->key, row->value);
  if (check->record == NULL) {
    add_problem(check, "its record in etcd is corrupt");
    walk_to_root(check, FALSE);
    return;
  }
  if (qfs_record_is_link(check->record))
    count_link(check->scrub, check->record);
  go_to(check, &check_entry);
}

/* ---- The second pass: the chunks of a large value ---- */

static EtcdKey blob_name(const Check *check) {
  return etcd_blob_name(check->region->place[check->first].blob, check->record->object,
                        check->region->number);
}

static gsize length_to_read(const Check *check) {
  const EtcdPlace *last = &check->region->place[check->end - 1];
  return last->offset + ETCD_CHECKSUM_BYTES + last->length -
         check->region->place[check->first].offset;
}

/* Continues with the next run of chunks that are adjacent in one blob, or with the next region. */
static void next_chunks(Check *check) {
  const EtcdPlace *place = check->region->place;
  for (check->first = check->end;
       check->first < ETCD_REGION_CHUNKS && place[check->first].length == 0;)
    check->first++;
  if (check->first == ETCD_REGION_CHUNKS) {
    go_to(check, &load_region);
    return;
  }
  for (check->end = check->first + 1;
       check->end < ETCD_REGION_CHUNKS && place[check->end].length != 0 &&
       etcd_place_is_next(&place[check->end - 1], &place[check->end]);)
    check->end++;
  go_to(check, &read_blob);
}

static EtcdFuture *send_blob(Check *check) {
  return etcd_blob_get(check->scrub->io, blob_name(check).text,
                       check->region->place[check->first].offset, length_to_read(check));
}

static gboolean has_right_checksums(const Check *check, const guint8 *bytes) {
  for (guint i = check->first; i < check->end; i++) {
    const EtcdPlace *place = &check->region->place[i];
    g_autoptr(GBytes) data = g_bytes_new_static(bytes + ETCD_CHECKSUM_BYTES, place->length);
    const guint64 sum = etcd_chunk_checksum(
        check->record->object, check->region->number * ETCD_REGION_CHUNKS + i, place->blob, data);
    if (memcmp(bytes, &sum, sizeof sum) != 0)
      return FALSE;
    bytes += ETCD_CHECKSUM_BYTES + place->length;
  }
  return TRUE;
}

static void take_blob(Check *check, const EtcdReply *reply) {
  g_autoptr(GBytes) bytes =
      etcd_blob_bytes(reply, check->region->place[check->first].offset, length_to_read(check));
  check->blob_fault = bytes == NULL ? "missing or too short" : "corrupt";
  if (bytes != NULL && has_right_checksums(check, g_bytes_get_data(bytes, NULL)))
    next_chunks(check);
  else
    go_to(check, &confirm_blob);
}

static const Step read_blob = {send_blob, take_blob};

/* Builds a transaction whose first two reads show whether the value is still in use. */
static EtcdTxn *read_use(const Check *check) {
  EtcdTxn *txn = etcd_txn_new();
  get(txn, etcd_object_key(ETCD_OBJECTS, check->record->object));
  get(txn, is_in_trash(check) ? etcd_hold_key(check->record)
                              : etcd_object_key(ETCD_GARBAGE_OBJECTS, check->record->object));
  return txn;
}

static gboolean is_in_use(const Check *check, const EtcdReply *reply) {
  return value_of(reply, 0) != NULL && (value_of(reply, 1) != NULL) == is_in_trash(check);
}

static EtcdFuture *send_confirmation(Check *check) {
  EtcdTxn *txn = read_use(check);
  get(txn, etcd_region_key(check->record->object, check->region->number));
  return etcd_send(check->scrub->io, txn);
}

/* Reports an unreadable blob, unless the collector may have deleted it legitimately. That happens
 * only after the region has dropped the blob or the whole value has become garbage, and nothing
 * refers to a deleted blob again. A blob that is still referenced after the failed read is
 * therefore damaged. */
static void take_confirmation(Check *check, const EtcdReply *reply) {
  const EtcdKey name = blob_name(check);
  g_autofree EtcdRegion *region = etcd_region_decode(0, value_of(reply, 2));
  if (is_in_use(check, reply) && region != NULL && etcd_region_has_blob(region, name.text))
    add_problem(check, "the %s%s is %s",
                etcd_blob_is_in_bucket(name.text) ? "S3 object " : "etcd key " ETCD_BLOBS,
                name.text, check->blob_fault);
  next_chunks(check);
}

static const Step confirm_blob = {send_confirmation, take_confirmation};

static EtcdFuture *send_region(Check *check) {
  const QfsObjectId object = check->record->object;
  EtcdTxn *txn = read_use(check);
  etcd_get(txn->then, etcd_region_key(object, check->next_region).text,
           etcd_end_of(etcd_object_table(ETCD_REGIONS, object).text).text)
      ->limit = 1;
  get(txn, record_key(check));
  return etcd_send(check->scrub->io, txn);
}

/* A lost region of the chunk map reads as a hole, so only the number of stored bytes reveals it. */
static void check_stored_bytes(Check *check) {
  const QfsRecord *record = check->record;
  if (!check->has_changed && !(record->attr.holes & QFS_HOLES_UNCOUNTED) &&
      check->stored + g_bytes_get_size(record->tail) < qfs_record_stored(record))
    add_problem(check, "a part of its chunk map in etcd is missing");
}

static void take_region(Check *check, const EtcdReply *reply) {
  const gboolean is_same_version =
      is_in_use(check, reply) && g_bytes_equal(value_of(reply, 0), check->record->spans);
  const EtcdRow *row = etcd_row(reply, 2, 0);
  /* The file was written after this trash entry was made, for example through an open descriptor.
   * The chunk map no longer describes the entry's version, so there is nothing to verify. */
  if (is_in_trash(check) && is_in_use(check, reply) && !is_same_version) {
    walk_to_root(check, FALSE);
    return;
  }
  if (!is_same_version && !check->has_changed && revision_of(reply, 3) == check->revision)
    add_problem(check, "its data is missing in etcd, or is listed as garbage");
  check->has_changed |= !is_same_version;
  if (row == NULL || !is_in_use(check, reply)) {
    check_stored_bytes(check);
    walk_to_root(check, FALSE);
    return;
  }
  const guint64 number = etcd_key_number(ETCD_REGIONS, row->key, 2);
  g_free(check->region);
  check->region = etcd_region_decode(number, row->value);
  check->next_region = MAX(number, check->next_region) + 1;
  if (check->region == NULL) {
    add_problem(check, "the etcd key %s is corrupt", row->key);
    check->has_changed = TRUE;
    go_to(check, &load_region);
    return;
  }
  for (guint i = 0; i < ETCD_REGION_CHUNKS; i++)
    check->stored += check->region->place[i].length;
  check->end = 0;
  next_chunks(check);
}

static const Step load_region = {send_region, take_region};

/* ---- The second pass: files ---- */

static EtcdFuture *send_file(Check *check) {
  EtcdTxn *txn = etcd_txn_new();
  get(txn, etcd_key(ETCD_PLACES, check->number));
  get(txn, etcd_file_key(ETCD_ENTRIES, check->key));
  get(txn, etcd_file_key(ETCD_TAILS, check->key));
  return etcd_send(check->scrub->io, txn);
}

/* Compares the file's link count with the links that the first pass found. Adding, moving or
 * removing a link also writes the file's record, so the first pass has counted correctly if that
 * record has not changed since the scrub began. */
static void check_link_count(Check *check) {
  const Links *links = g_hash_table_lookup(check->scrub->links, &check->number);
  const guint count = links != NULL ? links->count : 0;
  if (qfs_key_is_in(check->key, QFS_LINK_DIR) && count != check->record->attr.nlink &&
      check->revision <= check->scrub->begun_revision)
    add_problem(check, "its link count is %u, but it has %u name%s", check->record->attr.nlink,
                count, count == 1 ? "" : "s");
}

static void take_file(Check *check, const EtcdReply *reply) {
  g_autofree char *key = read_place(value_of(reply, 0));
  if (key == NULL)
    return; /* The file was deleted. */
  if (strcmp(key, check->key) != 0) {
    g_free(check->key);
    check->key = g_steal_pointer(&key);
    go_to(check, &check_file);
    return;
  }
  GBytes *value = value_of(reply, 1);
  g_autoptr(QfsRecord) without_tail = read_record(key, value);
  gboolean is_whole = FALSE;
  if (value != NULL && without_tail == NULL)
    return; /* The first pass has reported the corrupt record. */
  check->revision = revision_of(reply, 1);
  if (value != NULL)
    check->record = etcd_record_decode(key, value, value_of(reply, 2), 0, &is_whole);
  if (without_tail == NULL || without_tail->number != check->number)
    add_problem(check, "its record in etcd is missing");
  else if (check->record == NULL || !is_whole)
    add_problem(check, "its data in etcd is missing or corrupt");
  else
    check_link_count(check);
  if (check->problems->len > 0)
    walk_to_root(check, FALSE);
  else if (!qfs_object_is_none(check->record->object))
    go_to(check, &load_region);
  else
    walk_to_root(check, check->record->kind == QFS_KIND_DIRECTORY);
}

static const Step check_file = {send_file, take_file};

static void begin_file(Check *check, const EtcdRow *row) {
  check->scrub->files++;
  check->number = etcd_key_number(ETCD_PLACES, row->key, 0);
  check->key = read_place(row->value);
  /* Skip a corrupt value of ETCD_PLACES. The first pass has reported it with the file's entry. */
  if (check->key != NULL)
    go_to(check, &check_file);
}

/* ---- The third pass: the trash ---- */

static EtcdFuture *send_trash_entry(Check *check) {
  EtcdTxn *txn = etcd_txn_new();
  get(txn, record_key(check));
  get(txn, etcd_trash_key(ETCD_TRASH_TAILS, check->key, check->until));
  return etcd_send(check->scrub->io, txn);
}

static void take_trash_entry(Check *check, const EtcdReply *reply) {
  gboolean is_whole = FALSE;
  if (value_of(reply, 0) == NULL)
    return; /* The entry was discarded. */
  check->revision = revision_of(reply, 0);
  check->record = etcd_trash_row_decode(etcd_row(reply, 0, 0), value_of(reply, 1), &is_whole, NULL);
  if (check->record == NULL || !is_whole)
    add_problem(check, "its record or its data in etcd is missing or corrupt");
  if (check->problems->len > 0)
    walk_to_root(check, FALSE);
  else if (!qfs_object_is_none(check->record->object))
    go_to(check, &load_region);
}

static const Step check_trash_entry = {send_trash_entry, take_trash_entry};

static void begin_trash_entry(Check *check, const EtcdRow *row) {
  check->key = etcd_trash_key_parse(row->key, &check->until);
  go_to(check, &check_trash_entry);
}

/* ---- Running the checks ---- */

static void check_free(gpointer data) {
  Check *check = data;
  etcd_drop(&check->future);
  g_free(check->key);
  qfs_record_unref(check->record);
  g_ptr_array_unref(check->problems);
  g_free(check->region);
  if (check->path != NULL)
    g_string_free(check->path, TRUE);
  g_free(check);
}

static void report(const Check *check) {
  EtcdFindings *found = &check->scrub->found;
  for (guint i = 0; i < check->problems->len; i++) {
    g_autofree char *path = g_strescape(check->path->str, NULL);
    g_message("scrub: '%s'%s is damaged: %s", path, is_in_trash(check) ? " in the trash" : "",
              (const char *)check->problems->pdata[i]);
    if (is_in_trash(check))
      found->in_trash++;
    else
      g_hash_table_add(found->paths, g_strdup(check->path->str));
    found->problems++;
  }
}

/* Advances a check, and returns TRUE when it has ended. */
static gboolean check_step(Check *check) {
  while (check->step != NULL) {
    if (check->future == NULL)
      check->future = check->step->send(check);
    if (!check->future->is_done)
      return FALSE;
    const EtcdOutcome outcome = check->future->reply.outcome;
    const gboolean has_failed = outcome != ETCD_OK && outcome != ETCD_NOT_FOUND;
    check->bucket_fails =
        has_failed && check->step == &read_blob && etcd_blob_is_in_bucket(blob_name(check).text);
    if (has_failed && etcd_now_us(check->scrub->io) < check->future->done_us + RETRY_US)
      return FALSE;
    if (!has_failed)
      g_steal_pointer(&check->step)->take(check, &check->future->reply);
    etcd_drop(&check->future);
  }
  report(check);
  return TRUE;
}

static EtcdFindings findings_new(void) {
  return (EtcdFindings){.paths = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL)};
}

static void end_scrub(EtcdScrub *scrub) {
  g_hash_table_unref(scrub->last.paths);
  scrub->last = scrub->found;
  scrub->found = findings_new();
  g_hash_table_remove_all(scrub->links);
  scrub->pass = ETCD_SCRUB_IDLE;
  scrub->runs++;
  scrub->ended_ms = scrub->io->env->wall_ns(scrub->io->env) / 1000000;
  if (g_hash_table_size(scrub->last.paths) == 0)
    scrub->damaged_since_ms = 0;
  else if (scrub->damaged_since_ms == 0)
    scrub->damaged_since_ms = scrub->ended_ms;
  /* The stored data is intact, so stop reporting corruption that an earlier read has met. */
  if (scrub->last.problems == 0)
    scrub->io->report_corruption_until_us = 0;
}

static const struct {
  const char *table;
  gboolean keys_only;
  void (*begin)(Check *check, const EtcdRow *row);
} passes[] = {[ETCD_SCRUB_ENTRIES] = {ETCD_ENTRIES, FALSE, begin_entry},
              [ETCD_SCRUB_FILES] = {ETCD_PLACES, FALSE, begin_file},
              [ETCD_SCRUB_TRASH] = {ETCD_TRASH, TRUE, begin_trash_entry}};

static void begin_scan(EtcdScrub *scrub) {
  etcd_scan_begin(&scrub->scan, passes[scrub->pass].table, passes[scrub->pass].keys_only);
}

void etcd_scrub_step(EtcdScrub *scrub) {
  if (scrub->pass == ETCD_SCRUB_IDLE)
    return;
  for (guint i = scrub->checks->len; i-- > 0;)
    if (check_step(scrub->checks->pdata[i]))
      g_ptr_array_remove_index_fast(scrub->checks, i);
  const EtcdRow *row;
  while (scrub->checks->len < CHECKS_AT_ONCE &&
         (row = etcd_scan_next(&scrub->scan, scrub->io)) != NULL) {
    Check *check = g_new(Check, 1);
    *check = (Check){scrub, .problems = g_ptr_array_new_with_free_func(g_free)};
    passes[scrub->pass].begin(check, row);
    if (check_step(check))
      check_free(check);
    else
      g_ptr_array_add(scrub->checks, check);
  }
  if (scrub->scan.table != NULL || scrub->checks->len > 0)
    return;
  if (scrub->pass == ETCD_SCRUB_TRASH) {
    end_scrub(scrub);
  } else {
    scrub->pass++;
    begin_scan(scrub);
  }
}

void etcd_scrub_begin(EtcdScrub *scrub, gint64 revision) {
  g_ptr_array_set_size(scrub->checks, 0);
  g_hash_table_remove_all(scrub->links);
  g_hash_table_remove_all(scrub->found.paths);
  scrub->found.problems = scrub->found.in_trash = scrub->entries = scrub->files = 0;
  scrub->begun_revision = revision;
  scrub->pass = ETCD_SCRUB_ENTRIES;
  begin_scan(scrub);
}

void etcd_scrub_init(EtcdScrub *scrub, EtcdIo *io) {
  *scrub = (EtcdScrub){io, .found = findings_new(), .last = findings_new()};
  scrub->checks = g_ptr_array_new_with_free_func(check_free);
  scrub->links = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, links_free);
}

void etcd_scrub_clear(EtcdScrub *scrub) {
  etcd_scan_end(&scrub->scan);
  g_ptr_array_unref(scrub->checks);
  g_hash_table_unref(scrub->links);
  g_hash_table_unref(scrub->found.paths);
  g_hash_table_unref(scrub->last.paths);
}

/* ---- Status ---- */

static char **first_names(GHashTable *paths) {
  g_autoptr(GList) sorted = g_list_sort(g_hash_table_get_keys(paths), (GCompareFunc)strcmp);
  g_autoptr(GStrvBuilder) names = g_strv_builder_new();
  guint count = 0;
  for (const GList *link = sorted; link != NULL && count++ < NAMES_MAX; link = link->next)
    g_strv_builder_add(names, link->data);
  return g_strv_builder_end(names);
}

void etcd_scrub_status(const EtcdScrub *scrub, QfsEngineStatus *status) {
  status->scrub_running = status->scrub_wanted = scrub->pass != ETCD_SCRUB_IDLE;
  status->scrub_verifies = status->scrub_last_verified = TRUE;
  for (guint i = 0; i < scrub->checks->len; i++)
    if (((const Check *)scrub->checks->pdata[i])->bucket_fails)
      status->scrub_waits_for = ETCD_WAITS_FOR_BUCKET;
  if (scrub->pass >= ETCD_SCRUB_FILES)
    status->scrub_progress = ENTRIES_PERCENT + (100 - ENTRIES_PERCENT) * scrub->files /
                                                   (MAX(scrub->entries, scrub->files) + 1);
  status->scrub_runs = scrub->runs;
  status->scrub_last_ms = status->scrubbed_ms = scrub->ended_ms;
  status->scrub_last_bad = scrub->last.problems;
  status->scrub_last_lost = scrub->last.problems - scrub->last.in_trash;
  status->scrub_last_lost_history = scrub->last.in_trash;
  status->lost_files = g_hash_table_size(scrub->last.paths);
  status->evicted_ms = scrub->damaged_since_ms;
  status->lost_names = first_names(scrub->last.paths);
}
