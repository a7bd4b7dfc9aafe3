/* history.c - records the versions of the file under test and matches bytes against them. See
 * history.h. */
#include "history.h"
#include "tests/sim/random.h"

#include <string.h>
#include <sys/mman.h>

History *history_new(void) {
  History *h = mmap(NULL, sizeof *h, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  g_assert(h != MAP_FAILED);
  return h;
}

void history_restart(History *h, guint32 round) {
  h->round = round;
  h->drafted = 0;
  h->version[0] = (Version){.state = STATE_ABSENT};
  __atomic_store_n(&h->begun, 0, __ATOMIC_SEQ_CST);
  __atomic_store_n(&h->finished, 0, __ATOMIC_SEQ_CST);
  __atomic_store_n(&h->stop, 0, __ATOMIC_SEQ_CST);
}

/* --- the content that each version writes --- */

/* Returns the eight bytes that version `by` writes at `offset` in `round`. Each byte depends on
 * all three arguments, and no byte is zero. */
static guint64 word_of(guint32 round, guint32 by, guint32 offset) {
  const guint64 mixed = sim_mix((guint64)round << 46 | (guint64)by << 32 | offset / 8);
  return GUINT64_TO_LE(mixed | G_GUINT64_CONSTANT(0x8080808080808080));
}

void history_fill(const History *h, guint32 by, guint32 offset, guint8 *bytes, gsize len) {
  for (gsize i = 0; i < len;) {
    const guint32 at = offset + (guint32)i;
    const gsize n = MIN(8 - at % 8, len - i);
    const guint64 word = word_of(h->round, by, at);
    memcpy(bytes + i, (const guint8 *)&word + at % 8, n);
    i += n;
  }
}

/* --- versions --- */

Version *history_draft(History *h, guint way) {
  if (h->drafted + 1 >= VERSIONS_MAX)
    return NULL;
  Version *version = &h->version[h->drafted + 1];
  *version = h->version[h->drafted];
  version->way = way;
  version->state = STATE_VALUE;
  version->cut = FALSE;
  version->finished_us = 0;
  h->drafted++;
  return version;
}

guint32 history_number(const History *h, const Version *version) {
  return (guint32)(version - h->version);
}

static guint32 extent_end(const Version *version, guint i) {
  return i + 1 < version->n_extents ? version->extent[i + 1].start : version->size;
}

static void append_extent(Version *to, guint32 start, guint32 end, guint32 by) {
  if (start >= end)
    return;
  if (to->n_extents == 0 || to->extent[to->n_extents - 1].by != by) {
    g_assert(to->n_extents < EXTENTS_MAX);
    to->extent[to->n_extents++] = (Extent){.start = start, .by = by};
  }
  to->size = end;
}

void version_write(Version *version, guint32 offset, guint32 len, guint32 by) {
  const Version old = *version;
  const guint32 end = offset + len;
  version->n_extents = 0;
  version->size = 0;
  for (guint i = 0; i < old.n_extents; i++)
    append_extent(version, old.extent[i].start, MIN(extent_end(&old, i), offset), old.extent[i].by);
  append_extent(version, old.size, offset, 0);
  append_extent(version, offset, end, by);
  for (guint i = 0; i < old.n_extents; i++)
    append_extent(version, MAX(old.extent[i].start, end), extent_end(&old, i), old.extent[i].by);
}

void version_truncate(Version *version, guint32 size) {
  if (size > version->size) {
    append_extent(version, version->size, size, 0);
    return;
  }
  while (version->n_extents > 0 && version->extent[version->n_extents - 1].start >= size)
    version->n_extents--;
  version->size = size;
}

gboolean version_is_crowded(const Version *version) {
  return version->n_extents > EXTENTS_MAX - 6;
}

void history_begin(History *h) {
  const gint64 now_us = g_get_monotonic_time();
  for (guint32 i = history_begun(h) + 1; i <= h->drafted; i++)
    h->version[i].begun_us = now_us;
  __atomic_store_n(&h->begun, h->drafted, __ATOMIC_SEQ_CST);
}

void history_finish(History *h) {
  const gint64 now_us = g_get_monotonic_time();
  for (guint32 i = history_finished(h) + 1; i <= history_begun(h); i++)
    h->version[i].finished_us = now_us;
  __atomic_store_n(&h->finished, history_begun(h), __ATOMIC_SEQ_CST);
}

guint32 history_begun(const History *h) {
  return __atomic_load_n(&h->begun, __ATOMIC_SEQ_CST);
}

guint32 history_finished(const History *h) {
  return __atomic_load_n(&h->finished, __ATOMIC_SEQ_CST);
}

/* Returns how many leading bytes equal the data that version `by` writes at `offset`. If `by` is
 * 0, it counts leading zeros. */
static gsize match_extent(const History *h, guint32 by, guint32 offset, const guint8 *bytes,
                          gsize len) {
  for (gsize i = 0; i < len;) {
    const guint32 at = offset + (guint32)i;
    const gsize n = MIN(8 - at % 8, len - i);
    const guint64 word = by == 0 ? 0 : word_of(h->round, by, at);
    const guint8 *expected = (const guint8 *)&word + at % 8;
    if (memcmp(bytes + i, expected, n) != 0) {
      while (bytes[i] == *expected++)
        i++;
      return i;
    }
    i += n;
  }
  return len;
}

gsize version_match(const History *h, const Version *version, guint32 offset, const guint8 *bytes,
                    gsize len, guint32 zeros_to) {
  gsize matched = 0;
  for (guint i = 0; i < version->n_extents && matched < len; i++) {
    const guint32 at = offset + (guint32)matched, end = extent_end(version, i);
    if (end <= at)
      continue;
    const gsize n = MIN(end - at, len - matched);
    const gsize good = match_extent(h, version->extent[i].by, at, bytes + matched, n);
    matched += good;
    if (good < n)
      return matched;
  }
  const guint32 at = offset + (guint32)matched;
  if (matched < len && at >= version->size && at < zeros_to)
    matched += match_extent(h, 0, at, bytes + matched, MIN(len - matched, zeros_to - at));
  return matched;
}

guint32 history_find_writer(const History *h, guint32 offset, const guint8 *bytes, gsize len,
                            gsize *out_len) {
  guint32 found = 0;
  *out_len = match_extent(h, 0, offset, bytes, len);
  for (guint32 by = history_begun(h); by > 0 && *out_len < len; by--) {
    const gsize matched = match_extent(h, by, offset, bytes, len);
    if (matched > *out_len) {
      *out_len = matched;
      found = by;
    }
  }
  *out_len = MAX(*out_len, 1);
  return found;
}
