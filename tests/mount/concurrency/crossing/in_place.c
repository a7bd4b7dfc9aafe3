/* in_place.c - the ways to write that modify a part of the file. See crossing.h. */
#include "crossing.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <linux/falloc.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PAGE 4096u
#define AIO_MAX 4

typedef struct {
  guint32 offset, len;
} Range;

static guint32 limit_of(const Writer *w) {
  return MIN(FILE_MAX / 2, 2 * w->crossing->size + 16 * PAGE);
}

static const Version *newest(const Writer *w) {
  return &w->history->version[w->history->drafted];
}

static Range whole_of(const Version *version) {
  return (Range){.len = version->size};
}

/* Chooses a random range to write. It often starts near a page boundary, and sometimes at or
 * past the end of the file. A range that needs several puts starts on a page boundary, so that
 * the puts are also split on page boundaries. Otherwise a reader could see a half-written page. */
static Range draw_range(Writer *w) {
  const guint32 size = newest(w)->size;
  if (size == 0)
    return (Range){.len = draw_size(w)};
  if (version_is_crowded(newest(w)))
    return whole_of(newest(w));
  const gboolean grows = size < limit_of(w) && sim_random_percent(&w->random, 20);
  Range range = {.offset = sim_random_below(&w->random, size)};
  if (grows)
    range.offset =
        size + (sim_random_percent(&w->random, 50) ? 0 : sim_random_below(&w->random, 2 * PAGE));
  else if (sim_random_percent(&w->random, 50))
    range.offset = MAX(range.offset / PAGE * PAGE, 1) - sim_random_below(&w->random, 2);
  if (!grows)
    range.offset = MIN(range.offset, size - 1);
  range.len = (guint32)sim_random_spread(&w->random, 1, MAX(size / 2, 1));
  if (!grows)
    range.len = MIN(range.len, size - range.offset);
  if (range.len > ONE_WRITE_MAX)
    range.offset -= range.offset % PAGE;
  return range;
}

static Range aligned(Range range) {
  const guint32 start = range.offset / PAGE * PAGE,
                end = (range.offset + range.len + PAGE - 1) / PAGE * PAGE;
  return (Range){.offset = start, .len = end - start};
}

/* Drafts the version that results from writing `range`, and fills the writer's buffer with the
 * data. Returns FALSE if the history is full. */
static gboolean draft_range(Writer *w, Range range) {
  Version *version = history_draft(w->history, w->way);
  if (version == NULL)
    return FALSE;
  const guint32 by = history_number(w->history, version);
  version_write(version, range.offset, range.len, by);
  version->logged = TRUE;
  history_fill(w->history, by, range.offset, w->bytes, range.len);
  return TRUE;
}

gboolean change_in_place(Writer *w) {
  const int flags = ways_to_write[w->way].flags;
  const Range range = (flags & O_DIRECT) != 0 ? aligned(draw_range(w)) : draw_range(w);
  const int fd = writer_open(w, flags);
  if (!draft_range(w, range))
    return FALSE;
  history_begin(w->history);
  write_all(w, fd, w->bytes, range.len, range.offset);
  history_finish(w->history);
  return TRUE;
}

/* Appends to the file. The new bytes continue the pattern of the file's last extent, because
 * their offset is enough to identify the append that wrote them. */
gboolean change_by_append(Writer *w) {
  const Version *last = newest(w);
  const guint32 start = last->size;
  if (start > MAX(limit_of(w), 1u << 20))
    return FALSE;
  const guint32 len = (guint32)sim_random_spread(&w->random, 1, w->crossing->size);
  const int fd = writer_open(w, ways_to_write[w->way].flags);
  Version *version = history_draft(w->history, w->way);
  if (version == NULL)
    return FALSE;
  guint32 by = last->n_extents == 0 ? 0 : last->extent[last->n_extents - 1].by;
  by = by == 0 ? history_number(w->history, version) : by;
  version_write(version, start, len, by);
  version->logged = TRUE;
  history_fill(w->history, by, start, w->bytes, len);
  history_begin(w->history);
  write_all(w, fd, w->bytes, len, -1);
  history_finish(w->history);
  return TRUE;
}

gboolean change_by_mapping(Writer *w) {
  const guint32 size = newest(w)->size;
  if (size == 0)
    return change_in_place(w);
  Range range = draw_range(w);
  range.offset = MIN(range.offset, size - 1);
  range.len = MIN(range.len, size - range.offset);
  const int fd = writer_open(w, O_RDWR);
  guint8 *map = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (map == MAP_FAILED)
    fail("mmap for writing");
  if (!draft_range(w, range))
    return FALSE;
  history_begin(w->history);
  memcpy(map + range.offset, w->bytes, range.len);
  if (msync(map, size, MS_SYNC) != 0)
    fail("msync");
  history_finish(w->history);
  munmap(map, size);
  return TRUE;
}

/* Writes a range with several concurrent asynchronous requests, which may complete in any order. */
gboolean change_by_aio(Writer *w) {
  const Range range = aligned(draw_range(w));
  const int fd = writer_open(w, ways_to_write[w->way].flags);
  if (!draft_range(w, range))
    return FALSE;
  const guint32 drawn = 1 + sim_random_below(&w->random, AIO_MAX), n = MIN(range.len / PAGE, drawn);
  struct iocb requests[AIO_MAX], *list[AIO_MAX];
  for (guint32 i = 0; i < n; i++) {
    const guint32 start = range.len / PAGE * i / n * PAGE,
                  end = range.len / PAGE * (i + 1) / n * PAGE;
    requests[i] = (struct iocb){.aio_fildes = (guint32)fd,
                                .aio_lio_opcode = IOCB_CMD_PWRITE,
                                .aio_buf = (guint64)(gsize)(w->bytes + start),
                                .aio_nbytes = end - start,
                                .aio_offset = range.offset + start};
    list[i] = &requests[i];
  }
  aio_context_t context = 0;
  struct io_event events[AIO_MAX];
  if (syscall(SYS_io_setup, AIO_MAX, &context) != 0)
    fail("io_setup");
  history_begin(w->history);
  if (syscall(SYS_io_submit, context, (long)n, list) != (long)n ||
      syscall(SYS_io_getevents, context, (long)n, (long)n, events, NULL) != (long)n)
    fail("io_submit");
  for (guint32 i = 0; i < n; i++)
    if (events[i].res != (gint64)((struct iocb *)(gsize)events[i].obj)->aio_nbytes) {
      errno = events[i].res < 0 ? (int)-events[i].res : EIO;
      fail("asynchronous write");
    }
  history_finish(w->history);
  syscall(SYS_io_destroy, context);
  return TRUE;
}

gboolean change_by_copy(Writer *w) {
  const Range range = draw_range(w);
  const int fd = writer_open(w, O_WRONLY);
  if (!draft_range(w, range))
    return FALSE;
  g_autofree char *source = g_strconcat(w->crossing->path, ".source", NULL);
  const int from = open(source, O_RDWR | O_CREAT, 0644);
  if (from < 0)
    fail("open");
  write_all(w, from, w->bytes, range.len, range.offset);
  loff_t in = range.offset, out = range.offset;
  history_begin(w->history);
  while (out < range.offset + range.len)
    if (copy_file_range(from, &in, fd, &out, range.offset + range.len - (gsize)out, 0) <= 0)
      fail("copy_file_range");
  history_finish(w->history);
  close(from);
  return TRUE;
}

/* --- holes --- */

gboolean change_by_fallocate(Writer *w) {
  const guint32 size = newest(w)->size;
  if (size == 0 || sim_random_percent(&w->random, 50))
    return change_in_place(w);
  const Range range = draw_range(w);
  const int fd = writer_open(w, O_WRONLY);
  Version *version = history_draft(w->history, w->way);
  if (version == NULL)
    return FALSE;
  const gboolean grows = range.offset + range.len > size;
  if (grows)
    version_truncate(version, range.offset + range.len);
  else
    version_write(version, range.offset, range.len, 0);
  history_begin(w->history);
  if (fallocate(fd, grows ? 0 : FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, range.offset,
                range.len) != 0)
    fail("fallocate");
  history_finish(w->history);
  return TRUE;
}

gboolean change_by_truncate(Writer *w) {
  const guint32 size = newest(w)->size;
  if (size == 0 || version_is_crowded(newest(w)) || sim_random_percent(&w->random, 40))
    return change_in_place(w);
  const guint32 to =
      sim_random_percent(&w->random, 60) ? sim_random_below(&w->random, size) : draw_size(w);
  const int fd = sim_random_percent(&w->random, 50) ? writer_open(w, O_WRONLY) : -1;
  Version *version = history_draft(w->history, w->way);
  if (version == NULL)
    return FALSE;
  version_truncate(version, to);
  version->cut = to < size;
  history_begin(w->history);
  if ((fd < 0 ? truncate(w->crossing->path, to) : ftruncate(fd, to)) != 0)
    fail("truncate");
  history_finish(w->history);
  return TRUE;
}
