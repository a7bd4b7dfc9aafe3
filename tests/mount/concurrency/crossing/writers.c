/* writers.c - the ways to write that replace the whole file, and the helpers that all writers
 * share. The ways that modify a part of the file are in in_place.c. */
#include "crossing.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

extern char **environ;

void fail(const char *what) {
  fprintf(stderr, "%s: %s\n", what, strerror(errno));
  _exit(2);
}

/* --- shared helpers --- */

/* Chooses the size of a value. It is usually the round's size or differs from it by one byte, so
 * that it lies near the limit of an inline value, a page or a chunk. */
guint32 draw_size(Writer *w) {
  const guint32 size = w->crossing->size;
  switch (sim_random_below(&w->random, 6)) {
  case 0:
    return size + 1;
  case 1:
    return MAX(size, 2) - 1;
  case 2:
    return (guint32)sim_random_spread(&w->random, 1, 2 * (gint64)size);
  default:
    return size;
  }
}

void writer_close(Writer *w) {
  if (w->fd >= 0 && close(w->fd) != 0)
    fail("close");
  w->fd = -1;
}

/* Returns a descriptor opened with `flags`. The same descriptor is usually reused for several
 * changes. */
int writer_open(Writer *w, int flags) {
  if (w->fd >= 0 && w->fd_flags == flags && !sim_random_percent(&w->random, 10))
    return w->fd;
  writer_close(w);
  w->fd = open(w->crossing->path, flags, 0644);
  if (w->fd < 0)
    fail("open for writing");
  w->fd_flags = flags;
  return w->fd;
}

void write_all(Writer *w, int fd, const guint8 *bytes, gsize len, gint64 offset) {
  const gssize n = offset < 0 ? write(fd, bytes, len) : pwrite(fd, bytes, len, offset);
  if (n != (gssize)len)
    fail("write");
}

/* Drafts a version that replaces the whole file with `len` new bytes, and fills the writer's
 * buffer. Returns NULL if the history is full. */
static Version *draft_value(Writer *w, guint32 len) {
  Version *version = history_draft(w->history, w->way);
  if (version == NULL)
    return NULL;
  const guint32 number = history_number(w->history, version);
  version_truncate(version, 0);
  version_write(version, 0, len, number);
  history_fill(w->history, number, 0, w->bytes, len);
  return version;
}

static Version *draft_state(Writer *w, State state) {
  Version *version = history_draft(w->history, w->way);
  if (version != NULL) {
    version->state = state;
    version->value++;
    version->logged = FALSE;
    version_truncate(version, 0);
  }
  return version;
}

/* --- the ways to write --- */

/* Checks that the process that opened the file with O_TRUNC sees a size of zero. */
static void check_truncated(Writer *w, int fd) {
  struct stat st;
  const gint64 end = lseek(fd, 0, SEEK_END);
  if (fstat(fd, &st) != 0 || lseek(fd, 0, SEEK_SET) != 0)
    fail("fstat");
  if ((end != 0 || st.st_size != 0) && count_wrong(w->crossing, w->way, n_ways_to_read))
    fprintf(stderr,
            "WRONG: a process that opened with O_TRUNC got a size of %" G_GINT64_FORMAT
            ", and the end at %" G_GINT64_FORMAT ", seed %" G_GUINT64_FORMAT "\n",
            (gint64)st.st_size, end, w->crossing->seed);
}

/* Opens the file with O_TRUNC and writes a new value with `pieces` calls of write(2). `opened`
 * is the drafted version for the truncated file. Returns FALSE if the history is full. */
static gboolean write_anew(Writer *w, const Version *opened, int flags, guint pieces) {
  const guint32 drawn = draw_size(w), len = MIN(drawn, pieces * ONE_WRITE_MAX);
  if (opened == NULL)
    return FALSE;
  history_begin(w->history);
  const int fd = open(w->crossing->path, flags | O_CREAT | O_TRUNC, 0644);
  if (fd < 0)
    fail("open with O_TRUNC");
  if (sim_random_percent(&w->random, 25))
    check_truncated(w, fd);
  guint32 by = 0;
  for (guint i = 0; i < pieces; i++) {
    const guint32 start = (guint32)((guint64)len * i / pieces),
                  end = (guint32)((guint64)len * (i + 1) / pieces);
    Version *version = history_draft(w->history, w->way);
    if (version == NULL)
      return FALSE;
    by = by == 0 ? history_number(w->history, version) : by;
    version_write(version, start, end - start, by);
    history_fill(w->history, by, start, w->bytes, end - start);
    history_begin(w->history);
    write_all(w, fd, w->bytes, end - start, -1);
  }
  history_finish(w->history);
  close(fd);
  return TRUE;
}

gboolean change_by_replacing(Writer *w) {
  return write_anew(w, draft_state(w, STATE_PASSING), ways_to_write[w->way].flags, 1);
}

gboolean change_by_pieces(Writer *w) {
  return write_anew(w, draft_state(w, STATE_PASSING), ways_to_write[w->way].flags,
                    2 + sim_random_below(&w->random, 4));
}

gboolean change_by_unlinking(Writer *w) {
  Version *absent = draft_state(w, STATE_ABSENT);
  if (absent == NULL)
    return FALSE;
  absent->file++;
  absent->put++;
  history_begin(w->history);
  if (unlink(w->crossing->path) != 0)
    fail("unlink");
  history_finish(w->history);
  Version *created = draft_state(w, STATE_PASSING);
  if (created != NULL) {
    created->file++;
    created->put++;
  }
  return write_anew(w, created, O_WRONLY, 1);
}

gboolean change_by_renaming(Writer *w) {
  g_autofree char *temporary = g_strconcat(w->crossing->path, ".new", NULL);
  const guint32 len = draw_size(w);
  Version *version = draft_value(w, len);
  if (version == NULL)
    return FALSE;
  version->file++;
  version->put++;
  const int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC, 0644);
  if (fd < 0)
    fail("open");
  write_all(w, fd, w->bytes, len, -1);
  close(fd);
  history_begin(w->history);
  if (rename(temporary, w->crossing->path) != 0)
    fail("rename");
  history_finish(w->history);
  return TRUE;
}

gboolean change_by_put(Writer *w) {
  const guint32 len = draw_size(w);
  Version *version = draft_value(w, len);
  if (version == NULL)
    return FALSE;
  version->put++;
  const int value = memfd_create("value", MFD_CLOEXEC);
  write_all(w, value, w->bytes, len, 0);
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, value, STDIN_FILENO);
  posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
  char *arguments[] = {(char *)w->crossing->quorumfs, "put", (char *)w->crossing->path, "-", NULL};
  pid_t child;
  int status;
  history_begin(w->history);
  if (posix_spawn(&child, arguments[0], &files, NULL, arguments, environ) != 0 ||
      waitpid(child, &status, 0) != child || status != 0)
    fail("quorumfs put");
  history_finish(w->history);
  posix_spawn_file_actions_destroy(&files);
  close(value);
  return TRUE;
}

/* Makes one change in a randomly chosen way. */
gboolean change_by_any(Writer *w) {
  const guint way = w->way;
  writer_close(w);
  do
    w->way = sim_random_below(&w->random, n_ways_to_write);
  while (w->way == way || !is_possible(w->crossing, w->way));
  const gboolean more = ways_to_write[w->way].change(w);
  w->way = way;
  return more;
}

/* --- a round --- */

static void writer_init(Writer *w, const Crossing *crossing, guint way, guint64 seed) {
  *w = (Writer){.crossing = crossing,
                .history = crossing->history,
                .way = way,
                .random = {.state = seed},
                .fd = -1};
  w->bytes = aligned_alloc(4096, FILE_MAX);
}

void write_first(const Crossing *crossing, guint way, guint64 seed) {
  Writer w;
  writer_init(&w, crossing, way, seed);
  write_anew(&w, draft_state(&w, STATE_PASSING), O_WRONLY, 1);
  free(w.bytes);
}

void write_for(const Crossing *crossing, guint way, guint64 seed, guint changes) {
  Writer w;
  writer_init(&w, crossing, way, seed);
  for (guint i = 0; i < changes && ways_to_write[way].change(&w); i++)
    if (sim_random_percent(&w.random, 20))
      g_usleep((gulong)sim_random_spread(&w.random, 1, 3000));
  writer_close(&w);
}
