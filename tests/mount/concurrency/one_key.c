/* one_key.c - four writers and four readers of one file; no read may be empty, mixed or stale.
 *
 *   one_key FILE truncate|rename WRITES
 *
 * Each writer replaces the file WRITES times with a value of 1 to 1,000,000 bytes, which it writes
 * with one write(2): either to the file opened with O_TRUNC, or to a new file that it then renames.
 * The lengths derive from $SEED. The bytes follow from the writer, the value's number and its
 * length. A value shorter than 16 bytes encodes its number modulo 64, and a reader assumes the
 * latest value that matches.
 *
 * A read is stale if it returns a value, although a write that began after that value's write had
 * ended was complete, or had been seen by a reader, before the read began.
 *
 * With `truncate`, the mount's overwrite_wait must outlast any stall of the machine. The last line has the counts. The exit status is 1 if a read was wrong.
 */
#include "tests/sim/random.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define WRITERS_MAX 4 /* One byte encodes the writer and the value's number modulo 64. */
#define READERS 4
#define RECENT 65536 /* Number of recent writes per writer whose times are recorded. */
#define SMALL 16
#define SORTS 64
#define LEN_MAX 1000000
#define BUFFER_SIZE (LEN_MAX + 1000)

typedef struct {
  gint64 number, start_us, end_us; /* `end_us` is 0 while the write is in progress. */
} Write;

/* The state that all processes share. Only one process modifies each Write. */
typedef struct {
  gint64 stop;
  gint64 written_start_us; /* Latest start time of any completed write. */
  gint64 seen_start_us;    /* Latest start time of any write that a reader has seen. */
  gint64 writes, reads, empty, mixed, stale, failed;
  /* Number of the latest small value, by writer, length and number modulo SORTS. */
  gint64 latest_small[WRITERS_MAX][SMALL][SORTS];
  Write write[WRITERS_MAX][RECENT];
} Shared;

static Shared *shared;
static const char *path;
static gboolean by_rename;

static gint64 get(const gint64 *at) {
  return __atomic_load_n(at, __ATOMIC_SEQ_CST);
}

static void set(gint64 *at, gint64 value) {
  __atomic_store_n(at, value, __ATOMIC_SEQ_CST);
}

static void add(gint64 *at) {
  __atomic_add_fetch(at, 1, __ATOMIC_SEQ_CST);
}

static void raise_to(gint64 *at, gint64 value) {
  gint64 now = get(at);
  while (now < value &&
         !__atomic_compare_exchange_n(at, &now, value, FALSE, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST))
    ;
}

/* --- values --- */

typedef struct {
  guint32 writer, len;
  gint64 number;
} Head;

static void fill(guint8 *value, Head head) {
  if (head.len < SMALL) {
    memset(value, (int)(head.writer * SORTS + (guint)(head.number % SORTS)), head.len);
    return;
  }
  memcpy(value, &head, SMALL);
  guint64 word = sim_mix((guint64)head.number * WRITERS_MAX + head.writer);
  for (gsize at = SMALL; at < head.len; at += sizeof word) {
    word = word * G_GUINT64_CONSTANT(6364136223846793005) + 1442695040888963407u;
    memcpy(value + at, &word, MIN(sizeof word, head.len - at));
  }
}

/* Determines which write produced `value`. Returns FALSE if the bytes match no write. */
static gboolean identify(const guint8 *value, gsize len, Head *out) {
  static guint8 expected[BUFFER_SIZE + 8];
  if (len < SMALL) {
    *out = (Head){.writer = value[0] / SORTS, .len = (guint32)len};
    if (out->writer >= WRITERS_MAX)
      return FALSE;
    out->number = get(&shared->latest_small[out->writer][len][value[0] % SORTS]);
    for (gsize i = 1; i < len; i++)
      if (value[i] != value[0])
        return FALSE;
    return TRUE;
  }
  memcpy(out, value, SMALL);
  if (out->len != len || out->writer >= WRITERS_MAX)
    return FALSE;
  fill(expected, *out);
  return memcmp(value, expected, len) == 0;
}

/* --- writers --- */

static void complain(const char *what) {
  fprintf(stderr, "%s: %s\n", what, strerror(errno));
  add(&shared->failed);
}

static void write_one(guint8 *value, Head head) {
  Write *write_of = &shared->write[head.writer][head.number % RECENT];
  fill(value, head);
  set(&write_of->end_us, 0);
  set(&write_of->number, head.number);
  set(&write_of->start_us, g_get_monotonic_time());
  if (head.len < SMALL)
    set(&shared->latest_small[head.writer][head.len][head.number % SORTS], head.number);
  g_autofree char *draft = g_strdup_printf("%s.%u", path, head.writer);
  const int fd = open(by_rename ? draft : path, O_WRONLY | O_CREAT | O_TRUNC, 0644);
  if (fd < 0 || write(fd, value, head.len) != (gssize)head.len ||
      (by_rename && rename(draft, path) != 0)) {
    complain("write");
  } else {
    const gint64 end_us = g_get_monotonic_time();
    raise_to(&shared->written_start_us, get(&write_of->start_us));
    set(&write_of->end_us, end_us);
    add(&shared->writes);
  }
  if (fd >= 0)
    close(fd);
}

static void write_all(guint writer, guint64 seed, gint64 writes) {
  SimRandom random = {.state = seed};
  guint8 *value = g_malloc(BUFFER_SIZE + 8);
  for (gint64 number = 1; number <= writes; number++) {
    const gint64 len = sim_random_spread(&random, 1, LEN_MAX);
    write_one(value, (Head){.writer = writer, .len = (guint32)MIN(len, LEN_MAX), .number = number});
  }
  g_free(value);
}

/* --- readers --- */

/* Reads the whole file sequentially, as cat does. Returns its length, or -1 on an error. */
static gssize read_value(guint8 *value, gsize piece) {
  const int fd = open(path, O_RDONLY);
  if (fd < 0)
    return -1;
  gsize len = 0;
  gssize n = 1;
  while (len < BUFFER_SIZE && (n = read(fd, value + len, MIN(piece, BUFFER_SIZE - len))) > 0)
    len += (gsize)n;
  close(fd);
  return n < 0 ? -1 : (gssize)len;
}

static void judge(const guint8 *value, gsize len, gint64 not_before_us) {
  Head head;
  const gboolean is_whole = len > 0 && identify(value, len, &head);
  if (len == 0) {
    add(&shared->empty);
  } else if (!is_whole) {
    fprintf(stderr, "mixed: %zu bytes, the first %02x %02x\n", len, value[0],
            len > 1 ? value[1] : 0);
    add(&shared->mixed);
  } else {
    const Write *write_of = &shared->write[head.writer][head.number % RECENT];
    const gint64 start_us = get(&write_of->start_us), end_us = get(&write_of->end_us);
    const gboolean kept = get(&write_of->number) == head.number;
    const gboolean is_stale = !kept || (end_us != 0 && end_us < not_before_us);
    if (is_stale) {
      fprintf(stderr, "stale by %" G_GINT64_FORMAT " us: %u bytes\n",
              kept ? not_before_us - end_us : -1, head.len);
      add(&shared->stale);
    } else {
      raise_to(&shared->seen_start_us, start_us);
    }
  }
}

static void read_all(guint64 seed) {
  static const gsize pieces[] = {131072, 1 << 20, 8192};
  SimRandom random = {.state = seed};
  guint8 *value = g_malloc(BUFFER_SIZE);
  while (!get(&shared->stop)) {
    const gint64 not_before_us = MAX(get(&shared->written_start_us), get(&shared->seen_start_us));
    const gssize len = read_value(value, pieces[sim_random_below(&random, G_N_ELEMENTS(pieces))]);
    if (len < 0)
      complain("read");
    else
      judge(value, (gsize)len, not_before_us);
    add(&shared->reads);
  }
  g_free(value);
}

int main(int argc, char **argv) {
  if (argc != 4 || g_getenv("SEED") == NULL) {
    fprintf(stderr, "usage: SEED=N one_key FILE truncate|rename WRITES\n");
    return 2;
  }
  path = argv[1];
  by_rename = strcmp(argv[2], "rename") == 0;
  shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED)
    return 2;
  guint8 *first = g_malloc(BUFFER_SIZE + 8);
  write_one(first, (Head){.writer = 0, .len = 100, .number = 0});
  g_free(first);
  pid_t children[WRITERS_MAX + READERS];
  for (guint i = 0; i < G_N_ELEMENTS(children); i++) {
    children[i] = fork();
    if (children[i] < 0)
      g_error("cannot fork: %s", g_strerror(errno));
    if (children[i] > 0)
      continue;
    const guint64 seed = sim_mix(g_ascii_strtoull(g_getenv("SEED"), NULL, 10)) + i;
    if (i < WRITERS_MAX)
      write_all(i, seed, atoi(argv[3]));
    else
      read_all(seed);
    return 0;
  }
  for (guint i = 0; i < G_N_ELEMENTS(children); i++) {
    int status = -1;
    if (i == WRITERS_MAX)
      set(&shared->stop, 1);
    if (waitpid(children[i], &status, 0) < 0 || status != 0)
      add(&shared->failed);
  }
  printf("%" G_GINT64_FORMAT " writes, %" G_GINT64_FORMAT " reads: %" G_GINT64_FORMAT
         " empty, %" G_GINT64_FORMAT " mixed, %" G_GINT64_FORMAT " stale, %" G_GINT64_FORMAT
         " failed\n",
         shared->writes, shared->reads, shared->empty, shared->mixed, shared->stale,
         shared->failed);
  return shared->empty + shared->mixed + shared->stale + shared->failed == 0 ? 0 : 1;
}
