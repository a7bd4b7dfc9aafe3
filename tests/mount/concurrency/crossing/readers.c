/* readers.c - implements the ways to read the file under test. See crossing.h. */
#include "crossing.h"
#include "tests/mount/kernel.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#define PAGE 4096u

struct Reader {
  const Crossing *crossing;
  History *history;
  SimRandom random;
  Look look;       /* The versions that the current descriptor may see. */
  int fd;          /* The current descriptor, or -1. */
  guint passes;    /* Number of passes left before the file is reopened. */
  gboolean fresh;  /* TRUE until the first read through the current descriptor. */
  gint64 position; /* Offset at which the `tail` reader continues. */
  guint8 *map;     /* The current mapping, or NULL. */
  gsize map_len;
  int copy;      /* A memfd that receives the output of sendfile. */
  guint8 *bytes; /* Buffer of FILE_MAX bytes, aligned for O_DIRECT. */
};

/* --- descriptors --- */

static void reader_close(Reader *r) {
  if (r->map != NULL)
    munmap(r->map, r->map_len);
  r->map = NULL;
  if (r->fd >= 0)
    close(r->fd);
  r->fd = -1;
}

/* Records the start of a read. The read must not return a version older than the newest one that
 * has finished or that this reader has seen. */
static void reader_begins(Reader *r) {
  r->look.began_us = g_get_monotonic_time();
  r->look.finished = history_finished(r->history);
  r->look.from = MAX(r->look.finished, r->look.shown);
}

/* Relaxes the rule that a reader never sees an older version. The previous descriptor may have
 * seen a value that was still being written in several pieces. A new descriptor gets the
 * preceding value until the last piece is written. */
static void forget_pieces(Reader *r) {
  const guint32 shown = r->look.shown;
  if (ways_to_write[r->history->version[shown].way].change == change_by_pieces)
    r->look.shown = MIN(shown, history_finished(r->history));
}

static gboolean reader_open(Reader *r, int flags) {
  reader_close(r);
  forget_pieces(r);
  reader_begins(r);
  r->look.open_from = r->look.from;
  r->fd = open(r->crossing->path, flags);
  r->look.to = r->look.open_to = history_begun(r->history);
  r->position = 0;
  r->fresh = TRUE;
  if (r->fd >= 0)
    return TRUE;
  if (errno == ENOENT)
    judge_absence(&r->look);
  else
    judge_error(&r->look, "open");
  return FALSE;
}

/* Keeps one descriptor open for a random number of passes. A descriptor that was opened while a
 * value was being written in pieces may start with the preceding value. The first pass therefore
 * counts as having begun at the open call. */
static gboolean reader_keep(Reader *r, int flags) {
  if (r->fd < 0 || r->passes == 0 || r->look.wrong) {
    r->look.wrong = FALSE;
    r->passes = (guint)sim_random_spread(&r->random, 1, 300);
    if (!reader_open(r, flags))
      return FALSE;
  }
  r->passes--;
  if (!r->fresh)
    reader_begins(r);
  return TRUE;
}

static void seen(Reader *r) {
  r->look.to = history_begun(r->history);
}

/* Checks the `len` bytes that were read from `offset`. `ended` means that the end of the file
 * followed them. */
static void seen_bytes(Reader *r, gint64 offset, gsize len, gboolean ended) {
  seen(r);
  r->fresh = FALSE;
  judge_bytes(&r->look, (guint32)offset, r->bytes, len, ended);
}

/* --- read(2) --- */

static gsize draw_piece(Reader *r) {
  static const gsize pieces[] = {4096, 8192, 65536, 131072, FILE_MAX};
  return pieces[sim_random_below(&r->random, G_N_ELEMENTS(pieces))];
}

/* Reads from `offset` to the end of the file with read(2). Each call reads at most `piece` bytes
 * and ends on a page boundary. Returns FALSE on an error. */
static gboolean read_on(Reader *r, gint64 offset, gsize piece, gsize *out_len) {
  const gboolean direct = (fcntl(r->fd, F_GETFL) & O_DIRECT) != 0;
  gsize len = 0;
  gssize n;
  while ((n = read(r->fd, r->bytes + len,
                   MIN(piece - ((gsize)offset + len) % PAGE, FILE_MAX - len))) > 0) {
    len += (gsize)n;
    /* A partial page is the end of the file. ext4 rejects a further, unaligned O_DIRECT read. */
    if (direct && n % PAGE != 0)
      break;
  }
  *out_len = len;
  if (n < 0)
    judge_error(&r->look, "read");
  return n >= 0;
}

static void read_all(Reader *r, gsize piece) {
  gsize len;
  if (!read_on(r, 0, piece, &len))
    return;
  seen_bytes(r, 0, len, TRUE);
}

static void pass_open(Reader *r) {
  if (reader_open(r, O_RDONLY))
    read_all(r, draw_piece(r));
  reader_close(r);
}

static void pass_direct(Reader *r) {
  if (reader_open(r, O_RDONLY | O_DIRECT))
    read_all(r, draw_piece(r));
  reader_close(r);
}

static void pread_all(Reader *r) {
  const gssize n = pread(r->fd, r->bytes, FILE_MAX, 0);
  if (n < 0)
    judge_error(&r->look, "pread");
  else
    seen_bytes(r, 0, (gsize)n, TRUE);
}

static void pass_kept(Reader *r) {
  if (reader_keep(r, O_RDONLY))
    pread_all(r);
}

static void pass_kept_both(Reader *r) {
  if (reader_keep(r, O_RDWR))
    pread_all(r);
}

static void pass_kept_direct(Reader *r) {
  if (reader_keep(r, O_RDONLY | O_DIRECT))
    pread_all(r);
}

static void pass_again(Reader *r) {
  if (!reader_keep(r, O_RDONLY))
    return;
  lseek(r->fd, 0, SEEK_SET);
  read_all(r, draw_piece(r));
}

/* Calls fstat on the open file and checks the reported size. Returns FALSE if fstat fails. */
static gboolean look_at_size(Reader *r, struct stat *out) {
  if (fstat(r->fd, out) != 0) {
    judge_error(&r->look, "fstat");
    return FALSE;
  }
  seen(r);
  judge_size(&r->look, out->st_size);
  return TRUE;
}

/* Reads like `tail -f`. It checks the size, reads the new data, and restarts from the beginning
 * if the file has shrunk. */
static void pass_on(Reader *r) {
  if (!reader_keep(r, O_RDONLY))
    return;
  struct stat st;
  if (!look_at_size(r, &st))
    return;
  if (st.st_size == r->position)
    return;
  if (st.st_size < r->position)
    r->position = lseek(r->fd, 0, SEEK_SET);
  gsize len;
  if (!read_on(r, r->position, draw_piece(r), &len))
    return;
  seen_bytes(r, r->position, len, TRUE);
  r->position += (gint64)len;
}

static void pass_stat(Reader *r) {
  reader_begins(r);
  r->look.open_from = r->look.from;
  struct stat st;
  const int status = stat(r->crossing->path, &st);
  const int error = errno;
  r->look.to = r->look.open_to = history_begun(r->history);
  if (status == 0) {
    judge_size(&r->look, st.st_size);
  } else if (error == ENOENT) {
    judge_absence(&r->look);
    return;
  } else {
    errno = error;
    judge_error(&r->look, "stat");
    return;
  }
  if (reader_open(r, O_RDONLY)) {
    const gssize n = read(r->fd, r->bytes, (gsize)st.st_size);
    if (n < 0)
      judge_error(&r->look, "read");
    else
      seen_bytes(r, 0, (gsize)n, n < st.st_size);
  }
  reader_close(r);
}

static void pass_sendfile(Reader *r) {
  if (!reader_open(r, O_RDONLY))
    return;
  gsize len = 0;
  gssize n;
  if (lseek(r->copy, 0, SEEK_SET) != 0 || ftruncate(r->copy, 0) != 0)
    fail("memfd");
  while ((n = sendfile(r->copy, r->fd, NULL, FILE_MAX - len)) > 0)
    len += (gsize)n;
  if (n < 0)
    judge_error(&r->look, "sendfile");
  else if (pread(r->copy, r->bytes, len, 0) != (gssize)len)
    fail("memfd");
  else
    seen_bytes(r, 0, len, TRUE);
  reader_close(r);
}

/* --- mappings --- */

static sigjmp_buf on_bus_error;
static volatile gsize copied; /* Number of bytes copied from the mapping so far. */

static void bus_error(int signal_number) {
  siglongjmp(on_bus_error, 1);
}

/* Copies `size` bytes from the mapping and checks them. A SIGBUS ends the copy early. */
static void read_map(Reader *r, gsize size) {
  copied = 0;
  if (sigsetjmp(on_bus_error, 1) == 0) {
    while (copied < size) {
      const gsize n = MIN(PAGE, size - copied);
      memcpy(r->bytes + copied, r->map + copied, n);
      copied += n;
    }
  }
  seen_bytes(r, 0, copied, FALSE);
  if (copied < size)
    judge_bus_error(&r->look, (guint32)copied);
}

static void pass_map(Reader *r, int flags, gsize at_least) {
  struct stat st;
  if (!look_at_size(r, &st))
    return;
  if (st.st_size == 0)
    return;
  if (r->map == NULL) {
    r->map_len = MAX((gsize)st.st_size, at_least);
    r->map = mmap(NULL, r->map_len, PROT_READ, flags, r->fd, 0);
    if (r->map == MAP_FAILED) {
      r->map = NULL;
      if (errno != ENODEV || linux_has_direct_maps())
        judge_error(&r->look, "mmap");
      return;
    }
  }
  read_map(r, MIN((gsize)st.st_size, r->map_len));
}

static void pass_map_shared(Reader *r) {
  if (reader_open(r, O_RDONLY))
    pass_map(r, MAP_SHARED, 0);
  reader_close(r);
}

static void pass_map_private(Reader *r) {
  if (reader_open(r, O_RDONLY))
    pass_map(r, MAP_PRIVATE, 0);
  reader_close(r);
}

static void pass_map_kept(Reader *r) {
  if (reader_keep(r, O_RDONLY))
    pass_map(r, MAP_SHARED, FILE_MAX);
}

/* --- the table of ways to read --- */

const WayToRead ways_to_read[] = {
    /* Opens the file, reads it to the end in pieces of 4 KiB or more, and closes it. */
    {"open", pass_open, THROUGH_PAGES},
    {"direct", pass_direct, THROUGH_REQUESTS}, /* Like "open", but with O_DIRECT. */
    /* Calls stat(2), opens the file and reads the reported number of bytes. */
    {"stat-read", pass_stat, THROUGH_PAGES},
    /* Keeps the file open and reads all of it with one pread(2). */
    {"kept", pass_kept, THROUGH_PAGES},
    {"kept-rdwr", pass_kept_both, THROUGH_PAGES}, /* Like "kept", but opened with O_RDWR. */
    {"kept-direct", pass_kept_direct, THROUGH_REQUESTS},
    /* Keeps the file open, seeks to the start and reads to the end. */
    {"kept-again", pass_again, THROUGH_PAGES},
    {"tail", pass_on, THROUGH_PAGES}, /* Continues at its last offset, like `tail -f`. */
    {"sendfile", pass_sendfile, THROUGH_A_MAP},
    {"map-shared", pass_map_shared, THROUGH_A_MAP}, /* Calls open, fstat and mmap for each pass. */
    {"map-private", pass_map_private, THROUGH_A_MAP},
    /* Keeps one mapping and calls fstat for each pass. */
    {"map-kept", pass_map_kept, THROUGH_A_MAP},
};
const guint n_ways_to_read = G_N_ELEMENTS(ways_to_read);

void read_for(const Crossing *crossing, guint way_to_write, guint way, guint64 seed) {
  Reader r = {.crossing = crossing,
              .history = crossing->history,
              .random = {.state = seed},
              .fd = -1,
              .copy = -1};
  r.look = (Look){.crossing = crossing, .way_to_write = way_to_write, .way = way};
  signal(SIGBUS, bus_error);
  r.copy = memfd_create("copy", 0);
  r.bytes = aligned_alloc(PAGE, FILE_MAX);
  do {
    ways_to_read[way].pass(&r);
    __atomic_fetch_add(&crossing->cell[way_to_write][way].passes, 1, __ATOMIC_SEQ_CST);
    if (sim_random_percent(&r.random, 10))
      g_usleep((gulong)sim_random_spread(&r.random, 1, 3000));
  } while (!__atomic_load_n(&crossing->history->stop, __ATOMIC_SEQ_CST));
  reader_close(&r);
}
