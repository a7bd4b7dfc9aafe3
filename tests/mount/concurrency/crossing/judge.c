/* judge.c - checks whether a reader was allowed to see the data that it read. See crossing.h. */
#include "crossing.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define SHOWN_MAX 2 /* Maximum number of failures printed for each writer and reader pair. */
#define PAGE 4096u

/* --- the versions that a read may see --- */

static const Version *version_at(const Look *look, guint32 i) {
  return &look->crossing->history->version[i];
}

/* Returns TRUE if version `i` may be visible through the reader's descriptor. A descriptor keeps
 * its file when the name is given to another file. After `quorumfs put`, it may see either the
 * old or the new value. */
static gboolean is_reachable(const Look *look, guint32 i) {
  const Version *version = version_at(look, i), *opened = version_at(look, look->open_to);
  if (version->file > opened->file)
    return FALSE;
  if (i >= look->from)
    return TRUE;
  return i >= look->open_from && version_at(look, i + 1)->put != version->put;
}

/* Returns TRUE if the writer's guarantee has a time limit, which applies only to O_TRUNC and to
 * new files. */
static gboolean depends_on_speed(const Look *look) {
  const WayToWrite *way = &ways_to_write[look->way_to_write];
  return way->change == change_by_replacing || way->change == change_by_pieces ||
         way->change == change_by_unlinking || way->change == change_by_any;
}

/* Returns the weakest guarantee that the concurrent writes give to this kind of reader. */
static char promise_of(const Look *look) {
  static const char from_least[] = "bpew";
  if (look->crossing->ordinary || (depends_on_speed(look) && !look->crossing->long_hold))
    return 'b';
  const char *least = from_least + 3;
  for (guint32 i = look->finished + 1; i <= look->to; i++)
    least = MIN(
        least, strchr(from_least, ways_to_write[version_at(look, i)->way].promises[2 * look->way]));
  return *least;
}

static gboolean may_show(const Look *look, guint32 i, char promise) {
  const State state = version_at(look, i)->state;
  return is_reachable(look, i) &&
         (state == STATE_VALUE || (state == STATE_PASSING && promise != 'w'));
}

/* Returns TRUE if the first write to an empty file began and finished during this read. The
 * kernel fetches a page first and checks the file size afterwards. If a whole append happens in
 * between, the reader gets the zeros of the empty file's page instead of the new bytes
 * (fs/doc/reference.md). */
static gboolean outlasted_first_write(const Look *look, const Version *version) {
  const Version *next = version + 1;
  return version->state == STATE_PASSING && version < version_at(look, look->to) &&
         next->begun_us > look->began_us && next->finished_us != 0;
}

/* Returns the offset up to which this reader may see zeros past the end of `version`. */
static guint32 zeros_to(const Look *look, const Version *version) {
  const Through through = ways_to_read[look->way].through;
  if (look->crossing->ordinary)
    return FILE_MAX;
  if ((through == THROUGH_A_MAP || through == THROUGH_PAGES) &&
      outlasted_first_write(look, version))
    return MIN(version[1].size, PAGE);
  if (through == THROUGH_A_MAP || (through == THROUGH_PAGES && version->cut))
    return (version->size + PAGE - 1) / PAGE * PAGE;
  return version->size;
}

static gsize match(const Look *look, guint32 i, guint32 offset, const guint8 *bytes, gsize len) {
  const Version *version = version_at(look, i);
  return version_match(look->crossing->history, version, offset, bytes, len,
                       zeros_to(look, version));
}

/* --- failure reports --- */

gboolean count_wrong(const Crossing *crossing, guint way_to_write, guint way) {
  return __atomic_fetch_add(&crossing->cell[way_to_write][way].wrong, 1, __ATOMIC_SEQ_CST) <
         SHOWN_MAX;
}

/* Appends a description of the first and last few versions that the read was allowed to see. */
static void describe_versions(const Look *look, GString *text) {
  const gint64 now_us = g_get_monotonic_time();
  g_string_append(text, "; after");
  for (guint32 i = MAX(look->from, 4) - 4; i < look->from; i++)
    g_string_append_printf(text, " %s", ways_to_write[version_at(look, i)->way].name);
  for (guint32 i = look->from; i <= look->to; i++) {
    if (i == look->from + 2 && i + 3 < look->to) {
      g_string_append(text, "\n  ...");
      i = look->to - 3;
    }
    const Version *version = version_at(look, i);
    static const char *const states[] = {"", ", not yet written", ", absent"};
    g_string_append_printf(text,
                           "\n  version %u by %s: %u bytes%s, begun %" G_GINT64_FORMAT " us ago", i,
                           ways_to_write[version->way].name, version->size, states[version->state],
                           now_us - version->begun_us);
    if (version->finished_us != 0)
      g_string_append_printf(text, ", finished %" G_GINT64_FORMAT " us ago",
                             now_us - version->finished_us);
  }
}

static void report(Look *look, const char *format, ...) G_GNUC_PRINTF(2, 3);
static void report(Look *look, const char *format, ...) {
  const Crossing *crossing = look->crossing;
  look->wrong = TRUE;
  if (!count_wrong(crossing, look->way_to_write, look->way))
    return;
  g_autoptr(GString) text = g_string_new(NULL);
  g_string_append_printf(text,
                         "WRONG: %s read by %s, size %u, seed %" G_GUINT64_FORMAT ", round %u: ",
                         ways_to_write[look->way_to_write].name, ways_to_read[look->way].name,
                         crossing->size, crossing->seed, crossing->history->round);
  va_list args;
  va_start(args, format);
  g_string_append_vprintf(text, format, args);
  va_end(args);
  g_string_append_printf(text, "; allowed are versions %u to %u%s", look->from, look->to,
                         look->open_from < look->from ? ", or what was open" : "");
  describe_versions(look, text);
  fprintf(stderr, "%s\n", text->str);
}

/* Describes the run of bytes at `at` that comes from one version, or from no version. Returns
 * the index at which the run ends. */
static gsize describe_run(const Look *look, guint32 offset, const guint8 *bytes, gsize len,
                          gsize at, GString *text) {
  gsize n;
  const guint32 by =
      history_find_writer(look->crossing->history, offset + (guint32)at, bytes + at, len - at, &n);
  if (by != 0)
    g_string_append_printf(text, " %zu of version %u,", n, by);
  else if (bytes[at] == 0)
    g_string_append_printf(text, " %zu zeros,", n);
  else
    g_string_append_printf(text, " one of nobody (%02x),", bytes[at]);
  return at + n;
}

static void report_bytes(Look *look, guint32 offset, const guint8 *bytes, gsize len, gsize wrong_at,
                         gboolean ended) {
  g_autoptr(GString) runs = g_string_new(NULL);
  gsize at = 0;
  for (guint i = 0; at < len && i < 8; i++)
    at = describe_run(look, offset, bytes, len, at, runs);
  report(look, "%zu bytes%s from byte %u:%s%s wrong from byte %zu", len,
         ended ? " and the end" : "", offset, runs->str, at < len ? " ...," : "",
         offset + wrong_at);
}

/* --- checks --- */

/* Returns TRUE if all bytes come from a single allowed version. Otherwise `out_matched` receives
 * the length of the longest match. */
static gboolean is_whole(Look *look, char promise, guint32 offset, const guint8 *bytes, gsize len,
                         gboolean ended, gsize *out_matched) {
  *out_matched = 0;
  for (guint32 i = look->open_from; i <= look->to; i++) {
    if (!may_show(look, i, promise))
      continue;
    const Version *version = version_at(look, i);
    const gsize matched = match(look, i, offset, bytes, len);
    if (matched == len && (!ended || version->size <= offset || version->size == offset + len)) {
      look->shown = MAX(look->shown, i);
      return TRUE;
    }
    *out_matched = MAX(*out_matched, matched);
  }
  return FALSE;
}

/* Returns the last offset between `offset` and `end` at which a read(2) may have stopped. A read
 * can stop at a page boundary. It can also stop at the end of a version, because the file may
 * have grown before the next read. */
static guint32 last_stop(const Look *look, guint32 offset, guint32 end) {
  guint32 stop = MAX(end - end % PAGE, offset);
  for (guint32 i = look->open_from; i <= look->to; i++)
    if (version_at(look, i)->size <= end)
      stop = MAX(stop, version_at(look, i)->size);
  return stop;
}

/* Returns how many bytes from `offset` come from a single allowed version. For the per-page
 * guarantee `p`, the count is rounded down to a point at which a read may have stopped. */
static gsize piece_of(const Look *look, char promise, guint32 offset, const guint8 *bytes,
                      gsize len) {
  gsize best = 0;
  for (guint32 i = look->open_from; i <= look->to; i++)
    if (may_show(look, i, promise))
      best = MAX(best, match(look, i, offset, bytes, len));
  return promise == 'b' || best == len ? best
                                       : last_stop(look, offset, offset + (guint32)best) - offset;
}

/* Returns TRUE if each byte (guarantee `b`) or each page (guarantee `p`) comes from an allowed
 * version. */
static gboolean is_pieced(const Look *look, char promise, guint32 offset, const guint8 *bytes,
                          gsize len, gboolean ended, gsize *out_matched) {
  gsize matched = 0, piece = 1;
  while (matched < len && piece > 0) {
    piece = piece_of(look, promise, offset + (guint32)matched, bytes + matched, len - matched);
    matched += piece;
  }
  *out_matched = matched;
  if (matched < len || !ended)
    return matched == len;
  for (guint32 i = look->open_from; i <= look->to; i++)
    if (may_show(look, i, promise) && version_at(look, i)->size <= offset + len)
      return TRUE;
  return FALSE;
}

static gboolean keeps(Look *look, char promise, guint32 offset, const guint8 *bytes, gsize len,
                      gboolean ended, gsize *out_matched) {
  return promise == 'p' || promise == 'b'
             ? is_pieced(look, promise, offset, bytes, len, ended, out_matched)
             : is_whole(look, promise, offset, bytes, len, ended, out_matched);
}

/* Returns TRUE if, at some time during the read, the value of version `i` had been replaced by one
 * that was not a log. */
static gboolean may_be_held(const Look *look, guint32 i) {
  for (guint32 j = i + 1; j <= look->to; j++)
    if (is_reachable(look, j) && !version_at(look, j)->logged &&
        version_at(look, j)->value != version_at(look, i)->value)
      return TRUE;
  return FALSE;
}

/* Returns TRUE if the bytes are the whole rest of a replaced value that the reader may have kept.
 * Only a direct reader keeps its value, but a process cannot detect whether it is one. */
static gboolean finishes_held_value(Look *look, guint32 offset, const guint8 *bytes, gsize len) {
  for (guint32 i = look->held; i < look->to; i++) {
    const Version *version = version_at(look, i);
    if (version->state == STATE_VALUE && MAX(version->size, offset) == offset + len &&
        may_be_held(look, i) && match(look, i, offset, bytes, len) == len) {
      look->held = i;
      return TRUE;
    }
  }
  return FALSE;
}

void judge_bytes(Look *look, guint32 offset, const guint8 *bytes, gsize len, gboolean ended) {
  if (offset > 0 && !look->crossing->ordinary && finishes_held_value(look, offset, bytes, len))
    return;
  look->held = look->from;
  gsize matched;
  if (!keeps(look, promise_of(look), offset, bytes, len, ended, &matched))
    report_bytes(look, offset, bytes, len, matched, ended);
}

/* Checks a file size that stat reported. Until a write returns, stat may report the previous
 * size, even to a reader that has already read the new bytes. */
void judge_size(Look *look, gint64 size) {
  const gboolean between = promise_of(look) == 'b';
  Look reported = *look;
  reported.from = look->finished;
  gint64 least = G_MAXINT64, most = -1;
  for (guint32 i = MIN(look->open_from, reported.from); i <= look->to; i++) {
    if (!may_show(&reported, i, 'e'))
      continue;
    const gint64 good = version_at(look, i)->size;
    if (good == size)
      return;
    least = MIN(least, good);
    most = MAX(most, good);
  }
  if (!between || size < least || size > most)
    report(look, "a size of %" G_GINT64_FORMAT " was reported", size);
}

void judge_absence(Look *look) {
  for (guint32 i = look->from; i <= look->to; i++)
    if (version_at(look, i)->state == STATE_ABSENT)
      return;
  report(look, "there is no such file");
}

void judge_bus_error(Look *look, guint32 offset) {
  for (guint32 i = look->open_from; i <= look->to; i++)
    if (may_show(look, i, 'b') && version_at(look, i)->size <= offset / PAGE * PAGE)
      return;
  report(look, "the mapping has no byte %u", offset);
}

void judge_error(Look *look, const char *call) {
  report(look, "%s: %s", call, strerror(errno));
}
