/* memory_copy.c - loads the files of a store in a few large pages, and keeps them current. */
#include "cluster/etcd/session/memory_copy.h"
#include "storage/record/hash.h"

#include <string.h>

/* Hosts that start or reconnect together spread their loads over this time. */
#define SPREAD_US G_USEC_PER_SEC
#define RETRY_US (10 * G_TIME_SPAN_MINUTE)
/* Each failed load doubles SPREAD_US, at most this many times, which makes it about RETRY_US. */
#define FAILURES_MAX 9
/* A lower bound of the memory for an average key. With it, the number of keys alone can show that a
 * store is too large to load. */
#define KEY_BYTES_MIN 200
/* Pages should be large, because etcd visits all remaining keys of the range for each one. A
 * request can limit only the number of rows, not their bytes, so the row limit starts low and then
 * adapts to the size of the rows received. */
#define PAGE_BYTES_MAX (4 << 20)
/* Other requests share the connection and wait while a page is transferred. On a slow link, pages
 * therefore shrink to what arrives in this time. */
#define PAGE_US (G_USEC_PER_SEC / 2)
#define PAGE_BYTES_MIN (128 << 10)
#define FIRST_PAGE_ROWS 512
#define PAGE_GROWTH 8
#define ROW_OVERHEAD 40 /* The approximate bytes of a row in a reply, besides its key and value. */

/* The tables in the order in which they are loaded. The entries come first, because they give the
 * sizes of the tails (inline data stored separately). */
enum { ENTRIES, PLACES, TAILS, TABLES };
static const char *const tables[TABLES] = {ETCD_ENTRIES, ETCD_PLACES, ETCD_TAILS};

static gboolean is_copied(const char *key) {
  for (guint i = 0; i < TABLES; i++)
    if (g_str_has_prefix(key, tables[i]))
      return TRUE;
  return FALSE;
}

/* ---- Starting and giving up ---- */

static void empty_and_wait(EtcdMemoryCopy *copy, gint64 wait_us) {
  const gint64 wall_ns = copy->io->env->wall_ns(copy->io->env);
  const guint64 random = qfs_digest(&wall_ns, sizeof wall_ns);
  g_tree_remove_all(copy->slots);
  etcd_drop(&copy->future);
  copy->bytes = copy->tail_bytes = copy->files_with_chunks = 0;
  copy->state = ETCD_COPY_WAITING;
  copy->start_us =
      etcd_now_us(copy->io) + wait_us + (gint64)(random % ((guint64)SPREAD_US << copy->failures));
}

static void give_up(EtcdMemoryCopy *copy) {
  if (!copy->is_too_large)
    g_message("the store does not fit into the %" G_GSIZE_FORMAT
              " MiB of the copy in memory, so only "
              "cached files can be read while etcd is down; trying again every ten minutes",
              copy->bytes_max >> 20);
  copy->is_too_large = TRUE;
  empty_and_wait(copy, RETRY_US);
}

void etcd_copy_init(EtcdMemoryCopy *copy, EtcdIo *io, gsize bytes_max) {
  *copy = (EtcdMemoryCopy){.io = io,
                           .bytes_max = bytes_max,
                           .slots = etcd_slot_tree_new(),
                           .absent = etcd_slot_new("", NULL, 0)};
  empty_and_wait(copy, 0);
}

void etcd_copy_clear(EtcdMemoryCopy *copy) {
  etcd_drop(&copy->future);
  g_clear_pointer(&copy->slots, g_tree_unref);
  g_clear_pointer(&copy->absent, etcd_slot_free);
}

void etcd_copy_restart(EtcdMemoryCopy *copy) {
  if (copy->state <= ETCD_COPY_WAITING)
    return;
  g_message("the copy of the store in memory is incomplete, so only cached files can be read while "
            "etcd is down; loading it again");
  copy->failures += copy->state == ETCD_COPY_LOADING && copy->failures < FAILURES_MAX;
  empty_and_wait(copy, 0);
}

/* ---- The keys ---- */

/* What a file stores outside its key in ETCD_ENTRIES. */
typedef struct {
  gsize tail_bytes;
  gboolean has_chunks;
} Content;

static Content content_of(const EtcdSlot *slot) {
  if (slot->value == NULL || !g_str_has_prefix(slot->key, ETCD_ENTRIES))
    return (Content){0};
  gboolean is_whole;
  g_autoptr(QfsRecord) file =
      etcd_record_decode(etcd_key_file(slot->key), slot->value, NULL, 0, &is_whole);
  if (file == NULL || file->kind != QFS_KIND_VALUE)
    return (Content){0};
  return (Content){is_whole ? 0 : MIN(file->attr.size - file->tail_offset, QFS_INLINE_MAX),
                   file->tail_offset > 0};
}

static void remove_slot(EtcdMemoryCopy *copy, const EtcdSlot *slot) {
  const Content content = content_of(slot);
  copy->bytes -= etcd_slot_bytes(slot);
  copy->tail_bytes -= content.tail_bytes;
  copy->files_with_chunks -= content.has_chunks;
  g_tree_remove(copy->slots, slot->key);
}

static void add_row(EtcdMemoryCopy *copy, const EtcdRow *row) {
  EtcdSlot *slot = etcd_slot_new(row->key, row->value, row->revision);
  const Content content = content_of(slot);
  copy->bytes += etcd_slot_bytes(slot);
  copy->tail_bytes += content.tail_bytes;
  copy->files_with_chunks += content.has_chunks;
  g_tree_insert(copy->slots, slot->key, slot);
}

void etcd_copy_apply(EtcdMemoryCopy *copy, const EtcdRow *event) {
  if (copy->state <= ETCD_COPY_WAITING || !is_copied(event->key))
    return;
  const EtcdSlot *old = g_tree_lookup(copy->slots, event->key);
  if (old != NULL)
    remove_slot(copy, old);
  if (event->value == NULL)
    copy->absent->revision = MAX(copy->absent->revision, event->revision);
  if (event->value != NULL || copy->state != ETCD_COPY_WHOLE)
    add_row(copy, event);
  if (copy->bytes > copy->bytes_max)
    give_up(copy);
}

gboolean etcd_copy_covers(const EtcdMemoryCopy *copy, const char *key) {
  return copy->state == ETCD_COPY_WHOLE && is_copied(key);
}

const EtcdSlot *etcd_copy_get(const EtcdMemoryCopy *copy, const char *key) {
  const EtcdSlot *slot = g_tree_lookup(copy->slots, key);
  return slot != NULL ? slot : copy->absent;
}

const EtcdSlot *etcd_copy_next(const EtcdMemoryCopy *copy, const char *table, const char *after) {
  return etcd_slot_tree_next(copy->slots, table, after);
}

/* ---- Loading ---- */

/* Returns the number of tails that fill the next page. They are in the same order as their entries. */
static guint count_next_tails(const EtcdMemoryCopy *copy) {
  const EtcdKey from = etcd_join(ETCD_ENTRIES, copy->page.from.text + strlen(ETCD_TAILS));
  guint count = 1;
  gsize bytes = 0;
  for (const EtcdSlot *slot = etcd_copy_next(copy, ETCD_ENTRIES, from.text);
       slot != NULL && bytes < copy->page.bytes;
       slot = etcd_copy_next(copy, ETCD_ENTRIES, slot->key)) {
    const gsize tail_bytes = content_of(slot).tail_bytes;
    bytes += tail_bytes;
    count += tail_bytes > 0;
  }
  return MAX(count, copy->page.bytes / QFS_INLINE_MAX);
}

EtcdTxn *etcd_copy_next_read(EtcdMemoryCopy *copy) {
  if (copy->state == ETCD_COPY_WAITING && etcd_now_us(copy->io) >= copy->start_us)
    copy->state = ETCD_COPY_COUNTING;
  if (copy->future != NULL ||
      (copy->state != ETCD_COPY_COUNTING && copy->state != ETCD_COPY_LOADING))
    return NULL;
  EtcdTxn *txn = etcd_txn_new();
  if (copy->state == ETCD_COPY_COUNTING) {
    for (guint i = 0; i < TABLES; i++)
      etcd_get(txn->then, tables[i], etcd_end_of(tables[i]).text)->count_only = TRUE;
    return txn;
  }
  if (copy->page.table == TAILS)
    copy->page.limit = count_next_tails(copy);
  EtcdOp *get =
      etcd_get(txn->then, copy->page.from.text, etcd_end_of(tables[copy->page.table]).text);
  get->limit = copy->page.limit;
  get->revision = copy->page.revision;
  copy->page.sent_us = etcd_now_us(copy->io);
  return txn;
}

static void begin_table(EtcdMemoryCopy *copy, guint table) {
  copy->page.table = table;
  copy->page.from = etcd_join(tables[table], "");
  copy->page.limit = table == PLACES ? copy->page.bytes / sizeof(EtcdKey) : FIRST_PAGE_ROWS;
}

static gboolean collect_deleted(gpointer key, gpointer slot, gpointer deleted) {
  if (((const EtcdSlot *)slot)->value == NULL)
    g_ptr_array_add(deleted, slot);
  return FALSE;
}

static void become_whole(EtcdMemoryCopy *copy) {
  g_autoptr(GPtrArray) deleted = g_ptr_array_new();
  g_tree_foreach(copy->slots, collect_deleted, deleted);
  for (guint i = 0; i < deleted->len; i++)
    remove_slot(copy, deleted->pdata[i]);
  copy->absent->revision = MAX(copy->absent->revision, copy->page.revision);
  copy->state = ETCD_COPY_WHOLE;
  copy->is_too_large = FALSE;
  copy->failures = 0;
  g_message("the copy of the store in memory is whole");
}

static void follow_link_speed(EtcdMemoryCopy *copy, gsize received) {
  const gint64 took_us = MAX(etcd_now_us(copy->io) - copy->page.sent_us, 1);
  const gsize bytes = received * PAGE_US / (gsize)took_us;
  /* A small page that arrived in time says more about the latency than about the bandwidth, so it
   * must not shrink the next page. */
  if (took_us > PAGE_US || bytes > copy->page.bytes)
    copy->page.bytes = (guint)CLAMP(bytes, PAGE_BYTES_MIN, PAGE_BYTES_MAX);
}

static void take_page(EtcdMemoryCopy *copy, const GArray *rows) {
  gsize bytes = 0;
  for (guint i = 0; i < rows->len; i++) {
    const EtcdRow *row = &g_array_index(rows, EtcdRow, i);
    bytes += ROW_OVERHEAD + strlen(row->key) + g_bytes_get_size(row->value);
    if (g_tree_lookup(copy->slots, row->key) == NULL)
      add_row(copy, row);
  }
  follow_link_speed(copy, bytes);
  if (copy->bytes + (copy->page.table != TAILS ? copy->tail_bytes : 0) > copy->bytes_max) {
    give_up(copy);
  } else if (bytes > 0 && rows->len == copy->page.limit) {
    copy->page.from = etcd_after(g_array_index(rows, EtcdRow, rows->len - 1).key);
    copy->page.limit = (guint)CLAMP((gsize)copy->page.bytes * rows->len / bytes, 1,
                                    (gsize)rows->len * PAGE_GROWTH);
  } else if (copy->page.table + 1 < TABLES) {
    begin_table(copy, copy->page.table + 1);
  } else {
    become_whole(copy);
  }
}

void etcd_copy_take_reply(EtcdMemoryCopy *copy) {
  EtcdFuture *future = g_steal_pointer(&copy->future);
  if (copy->state == ETCD_COPY_LOADING) {
    take_page(copy, future->reply.ranges->pdata[0]);
  } else if (future->reply.count > copy->bytes_max / KEY_BYTES_MIN) {
    give_up(copy);
  } else {
    copy->state = ETCD_COPY_LOADING;
    copy->page.revision = future->reply.revision;
    copy->page.bytes = PAGE_BYTES_MIN;
    begin_table(copy, ENTRIES);
  }
  etcd_drop(&future);
}
