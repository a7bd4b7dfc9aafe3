/* compression.c - compresses and decompresses with libzstd. See compression.h. */
#include "storage/record/compression.h"

#include <string.h>
#include <zstd.h>

/* Higher levels save a few percent more of a source tree, and take twice as long. */
#define LEVEL 1
#define PLAIN_MAX_BYTES 65536
/* Below this size, a frame saves little compared with the other columns of a row. */
#define PLAIN_MIN_BYTES 512
#define SAMPLE_RUNS 8
#define SAMPLE_RUN_BYTES 64
G_STATIC_ASSERT(SAMPLE_RUNS *SAMPLE_RUN_BYTES <= PLAIN_MIN_BYTES);
/* The memory that the cache keeps alive. Half of it is plain bytes. That exceeds the write buffers,
 * which the nodes flush at different times. */
#define CACHE_BYTES (24u << 20)
/* After this many futile attempts in a row, most chunks of a value are skipped. Files of mixed content
 * have shorter runs, and giving up after four attempts costs them 7% more space. */
#define FUTILE_ATTEMPTS_MAX 32
/* One chunk in this many is still tried. It is a prime, so that the attempts do not always meet the
 * same part of a layout whose period is a power of two. */
#define PROBE_PERIOD 17
/* The number of decoded frames that are kept, which is about one page of a listing, and their size. */
#define DECODED_SLOTS 1024
#define DECODED_MAX_BYTES 4096

/* ---- Contexts ---- */

/* A context takes hundreds of kilobytes, and few of a daemon's many threads use one at a time. */
typedef struct {
  GMutex lock;
  GSList *idle;
} Pool;

static Pool compressors, decompressors;

/* Returns an idle context, or NULL if there is none. */
static gpointer pool_take(Pool *pool) {
  g_autoptr(GMutexLocker) locker = g_mutex_locker_new(&pool->lock);
  if (pool->idle == NULL)
    return NULL;
  gpointer context = pool->idle->data;
  pool->idle = g_slist_delete_link(pool->idle, pool->idle);
  return context;
}

static void pool_return(Pool *pool, gpointer context) {
  g_autoptr(GMutexLocker) locker = g_mutex_locker_new(&pool->lock);
  pool->idle = g_slist_prepend(pool->idle, context);
}

/* ---- Compression ---- */

/* Counts the pairs of equal bytes in a sample (the collision entropy of Renyi, 1961). Returns 0 if
 * `plain` is not worth an attempt, because of its size or because it looks random. In data that is
 * encrypted or already compressed, one pair in 256 is equal. */
static guint redundancy_of(GBytes *plain) {
  gsize len;
  const guint8 *data = g_bytes_get_data(plain, &len);
  if (len < PLAIN_MIN_BYTES || len > PLAIN_MAX_BYTES)
    return 0;
  const guint n = SAMPLE_RUNS * SAMPLE_RUN_BYTES;
  guint16 seen[256] = {0};
  guint equal_pairs = 0;
  for (guint run = 0; run < SAMPLE_RUNS; run++)
    for (guint i = 0; i < SAMPLE_RUN_BYTES; i++)
      equal_pairs += seen[data[len / SAMPLE_RUNS * run + i]]++;
  return equal_pairs < n * (n - 1) / 2 / 256 * 3 / 2 ? 0 : equal_pairs;
}

static GBytes *make_frame(gconstpointer data, gsize len) {
  ZSTD_CCtx *context = pool_take(&compressors);
  if (context == NULL && (context = ZSTD_createCCtx()) == NULL)
    return NULL;
  const gsize capacity = len - len / 8;
  g_autofree guint8 *frame = g_malloc(capacity);
  const gsize n = ZSTD_compressCCtx(context, frame, capacity, data, len, LEVEL);
  pool_return(&compressors, context);
  return ZSTD_isError(n) ? NULL : g_bytes_new_take(g_realloc(g_steal_pointer(&frame), n), n);
}

typedef struct {
  guint64 digest; /* Of the plain bytes. */
  gsize cost;     /* An upper limit on the entry's memory, in bytes. */
  GMutex
      lock; /* Held while the frame is being made. The next two fields are constant afterwards. */
  GBytes *plain; /* A copy of the input, or NULL until the frame has been made. */
  GBytes *frame;
} Entry;

static struct {
  GMutex lock;
  GHashTable *entries; /* Maps each digest to its Entry. */
  GQueue order;        /* The entries, oldest first, with one reference to each. */
  gsize bytes;
} cache;

static void entry_clear(gpointer data) {
  Entry *entry = data;
  g_bytes_unref(entry->plain);
  g_bytes_unref(entry->frame);
  g_mutex_clear(&entry->lock);
}

/* Returns a new reference to the entry for `len` bytes with this digest, which is created if
 * necessary. */
static Entry *entry_of(guint64 digest, gsize len) {
  g_autoptr(GMutexLocker) locker = g_mutex_locker_new(&cache.lock);
  if (cache.entries == NULL)
    cache.entries = g_hash_table_new(g_int64_hash, g_int64_equal);
  Entry *entry = g_hash_table_lookup(cache.entries, &digest);
  if (entry != NULL)
    return g_atomic_rc_box_acquire(entry);
  const gsize cost = sizeof *entry + 2 * len; /* The frame is shorter than the copy. */
  for (cache.bytes += cost; cache.bytes > CACHE_BYTES;) {
    Entry *oldest = g_queue_pop_head(&cache.order);
    cache.bytes -= oldest->cost;
    g_hash_table_remove(cache.entries, &oldest->digest);
    g_atomic_rc_box_release_full(oldest, entry_clear);
  }
  entry = g_atomic_rc_box_new0(Entry);
  entry->digest = digest;
  entry->cost = cost;
  g_mutex_init(&entry->lock);
  g_hash_table_insert(cache.entries, &entry->digest, entry);
  g_queue_push_tail(&cache.order, entry);
  return g_atomic_rc_box_acquire(entry);
}

static GBytes *shared_frame(GBytes *plain) {
  gsize len;
  const guint8 *data = g_bytes_get_data(plain, &len);
  Entry *entry = entry_of(qfs_digest(data, len), len);
  g_mutex_lock(&entry->lock);
  if (entry->plain == NULL) {
    entry->plain = g_bytes_new(data, len);
    entry->frame = make_frame(data, len);
  }
  g_mutex_unlock(&entry->lock);
  /* A user can construct different bytes with the same digest. */
  GBytes *frame = !g_bytes_equal(entry->plain, plain) ? make_frame(data, len)
                  : entry->frame != NULL              ? g_bytes_ref(entry->frame)
                                                      : NULL;
  g_atomic_rc_box_release_full(entry, entry_clear);
  return frame;
}

GBytes *qfs_compress(GBytes *plain) {
  return redundancy_of(plain) > 0 ? shared_frame(plain) : NULL;
}

/* Moves the entry of `object` to the front and returns it. A new entry replaces the last one. */
static QfsFutileRun *run_of(QfsCompressionHistory *history, QfsObjectId object) {
  QfsFutileRun *runs = history->runs;
  guint at = 0;
  while (at < G_N_ELEMENTS(history->runs) - 1 && !qfs_object_equal(runs[at].object, object))
    at++;
  const QfsFutileRun run =
      qfs_object_equal(runs[at].object, object) ? runs[at] : (QfsFutileRun){.object = object};
  memmove(runs + 1, runs, at * sizeof run);
  runs[0] = run;
  return runs;
}

GBytes *qfs_compress_chunk(QfsCompressionHistory *history, QfsObjectId object, guint64 index,
                           GBytes *plain) {
  const guint redundancy = redundancy_of(plain);
  if (redundancy == 0) /* Rejecting it has cost nothing, so it is no reason to skip other chunks. */
    return NULL;
  QfsFutileRun *run = run_of(history, object);
  /* The choice depends on the index, so that all replicas try the same chunks and share the work. */
  if (run->attempts >= FUTILE_ATTEMPTS_MAX && redundancy <= run->redundancy &&
      index % PROBE_PERIOD != 0)
    return NULL;
  GBytes *frame = shared_frame(plain);
  if (frame != NULL) {
    *run = (QfsFutileRun){.object = object};
  } else {
    run->attempts++;
    run->redundancy = MAX(run->redundancy, redundancy);
  }
  return frame;
}

/* ---- Decompression ---- */

static GBytes *decode(gconstpointer frame, gsize len, gsize size) {
  if (ZSTD_findFrameCompressedSize(frame, len) != len)
    return NULL;
  ZSTD_DCtx *context = pool_take(&decompressors);
  /* A failed allocation must not look like a corrupt row. */
  if (context == NULL && (context = ZSTD_createDCtx()) == NULL)
    g_error("cannot allocate a context for decompression");
  g_autofree guint8 *plain = g_malloc(size);
  const gsize n = ZSTD_decompressDCtx(context, plain, size, frame, len);
  pool_return(&decompressors, context);
  return n == size ? g_bytes_new_take(g_steal_pointer(&plain), size) : NULL;
}

/* A recently decoded frame. Both fields are NULL in an unused slot. */
typedef struct {
  GMutex lock;
  GBytes *frame, *plain;
} Decoded;

static Decoded decoded[DECODED_SLOTS];

/* Returns a new reference to the slot's plain bytes if it has exactly this frame, or else NULL. */
static GBytes *find_decoded(Decoded *slot, gconstpointer frame, gsize len) {
  g_autoptr(GMutexLocker) locker = g_mutex_locker_new(&slot->lock);
  return slot->frame != NULL && g_bytes_get_size(slot->frame) == len &&
                 memcmp(g_bytes_get_data(slot->frame, NULL), frame, len) == 0
             ? g_bytes_ref(slot->plain)
             : NULL;
}

/* The nodes of a listing read their replicas of a row at about the same time, and can share the result.
 * The slot is not locked during the decoding, which is quicker than waking up a waiting thread. */
static GBytes *shared_plain(gconstpointer frame, gsize len, gsize size) {
  Decoded *slot = &decoded[qfs_digest(frame, len) % DECODED_SLOTS];
  GBytes *plain = find_decoded(slot, frame, len);
  if (plain != NULL || (plain = decode(frame, len, size)) == NULL)
    return plain;
  GBytes *copy = g_bytes_new(frame, len);
  g_mutex_lock(&slot->lock);
  g_autoptr(GBytes) old_frame = slot->frame, old_plain = slot->plain;
  slot->frame = copy;
  slot->plain = g_bytes_ref(plain);
  g_mutex_unlock(&slot->lock);
  return plain;
}

GBytes *qfs_decompress(gconstpointer frame, gsize len, guint64 size_max) {
  /* The results for an invalid frame and for an unknown size are larger than any limit. */
  const guint64 size = len > 0 ? ZSTD_getFrameContentSize(frame, len) : 0;
  if (size == 0 || size > MIN(size_max, PLAIN_MAX_BYTES))
    return NULL;
  return MAX(size, len) <= DECODED_MAX_BYTES ? shared_plain(frame, len, size)
                                             : decode(frame, len, size);
}

guint64 qfs_frame_saved_bytes(gconstpointer frame, gsize len) {
  const guint64 size = len > 0 ? ZSTD_getFrameContentSize(frame, len) : 0;
  return size > len && size <= PLAIN_MAX_BYTES ? size - len : 0;
}
