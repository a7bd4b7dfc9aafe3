/* events.c - the ring buffer behind .quorumfs/events, and its readers. See events.h.
 *
 * `lock` protects all mutable fields. Poll tokens are returned only after the lock has been
 * released.
 */
#include "fs/control/events.h"
#include "fs/util/printable.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/author.h"
#include "storage/record/decimal.h"

#include <errno.h>
#include <string.h>

/* The line of a lost change keeps at most this many bytes of each path, before escaping. It is
 * short so that changes in a deep tree do not displace the other events. */
#define LOST_PATH_BYTES_MAX 512
/* The length of the longest escape sequence, \0ooo. */
#define ESCAPE_BYTES_MAX 5

/* The latest lines of a file. */
typedef struct {
  gsize bytes_max;
  char *bytes; /* Byte N of the file is bytes[N % bytes_max]. NULL until the first line is added. */
  guint64 start; /* File offset of the oldest retained line. */
  guint64 size;
  guint64 lines;   /* Number of lines added. */
  guint64 dropped; /* Number of discarded lines, all of which precede `start`. */
} Ring;

struct QfsEvents {
  QfsEventsWake wake;
  gpointer user_data;
  guint64 id; /* See QfsEventsPosition. */
  GMutex lock;
  /* Both rings have the same events, and `detailed` adds their authors. One ring cannot serve both forms,
   * because readers seek by byte offsets, and an author makes a line longer. `detailed` stays empty until
   * its first reader arrives. */
  Ring plain, detailed;
  gboolean keeps_details;
  GQueue waiting; /* Readers that are polling and have a token. */
};

struct QfsEventsReader {
  QfsEvents *events;
  const Ring *ring; /* The form of the lines that it reads. */
  /* Value that is added, modulo 2^64, to the offset of a read to get the offset in the event
   * log. The two offsets differ once the reader has skipped discarded lines. */
  guint64 shift;
  guint64 end;        /* Offset in the event log at which the reader's last read ended. */
  guint64 seen;       /* Number of newlines before `end`. */
  gboolean within;    /* Set if the last read ended in the middle of a line. */
  gboolean has_start; /* Set if offset 0 is a chosen position instead of the oldest line. */
  /* The line "TIME 0 lost N" that reports missed events, or NULL. The reader gets this line at
   * offset `gap_at`. */
  char *gap;
  guint64 gap_at;
  gpointer token;
  GList link; /* Link in events->waiting while the reader has a token. */
};

/* ---- text ---- */

void qfs_events_escape(GString *out, const char *key) {
  static const char plain[] = "\\\n\t\r", escaped[] = "\\ntr";
  for (const char *c = key; *c != '\0';) {
    if (g_ascii_isprint(*c) && *c != '\\') {
      g_string_append_c(out, *c++);
      continue;
    }
    const char *at = strchr(plain, *c);
    gboolean control;
    const char *end = c + qfs_printable_next(c, &control);
    if (at != NULL)
      g_string_append_printf(out, "\\%c", escaped[at - plain]);
    for (; c < end; c++)
      if (at == NULL && control)
        g_string_append_printf(out, "\\0%03o", (guchar)*c);
      else if (at == NULL)
        g_string_append_c(out, *c);
  }
}

char *qfs_events_unescape(const char *text, gsize len) {
  static const char plain[] = "\\\n\t\r", escaped[] = "\\ntr";
  GString *out = g_string_sized_new(len);
  for (gsize i = 0; i < len; i++) {
    const char *at = text[i] == '\\' && i + 1 < len ? strchr(escaped, text[i + 1]) : NULL;
    if (at != NULL && *at != '\0') {
      g_string_append_c(out, plain[at - escaped]);
      i++;
    } else if (text[i] == '\\' && i + 4 < len && text[i + 1] == '0') {
      int value = (text[i + 2] - '0') * 64 + (text[i + 3] - '0') * 8 + text[i + 4] - '0';
      g_string_append_c(out, (char)value);
      i += 4;
    } else {
      g_string_append_c(out, text[i]);
    }
  }
  return g_string_free(out, FALSE);
}

gboolean qfs_events_path_fits(const char *path) {
  const gsize len = strnlen(path, QFS_EVENTS_PATH_MAX + 1);
  if (len <= QFS_EVENTS_PATH_MAX / ESCAPE_BYTES_MAX || len > QFS_EVENTS_PATH_MAX)
    return len <= QFS_EVENTS_PATH_MAX;
  g_autoptr(GString) escaped = g_string_sized_new(len);
  qfs_events_escape(escaped, path);
  return escaped->len <= QFS_EVENTS_PATH_MAX;
}

/* Appends the current wall-clock time, which starts every event line. The time cannot be derived
 * from a version's timestamp, because users may choose timestamps freely. */
static GString *append_time(GString *line) {
  /* Formatting a date costs more than the rest of the line, so it is done once per second. */
  static __thread gint64 text_s = G_MININT64;
  static __thread char text[32];
  const gint64 now_s = g_get_real_time() / G_USEC_PER_SEC;
  if (now_s != text_s) {
    g_autofree char *time = qfs_snapshot_time_text(now_s);
    g_snprintf(text, sizeof text, "%s ", time);
    text_s = now_s;
  }
  return g_string_append(line, text);
}

/* Appends the line that stands for `count` missed changes. */
static GString *append_lost(GString *out, guint64 count) {
  g_string_append_printf(append_time(out), "0 lost %" G_GUINT64_FORMAT "\n", count);
  return out;
}

/* Appends a tab and as many leading names of `path` as fit in LOST_PATH_BYTES_MAX. */
static void append_ancestor(GString *line, const char *path) {
  gsize len = strnlen(path, LOST_PATH_BYTES_MAX);
  while (len > 0 && path[len] != '/' && path[len] != '\0')
    len--;
  g_autofree char *ancestor = g_strndup(path, len);
  g_string_append_c(line, '\t');
  qfs_events_escape(line, len > 0 ? ancestor : ".");
}

static GString *lost_line_of(const char *key, const char *old_key) {
  GString *line = g_string_append(append_time(g_string_new(NULL)), "0 lost 1");
  if (old_key != NULL)
    append_ancestor(line, old_key);
  append_ancestor(line, key);
  return g_string_append_c(line, '\n');
}

static gboolean is_reportable(const QfsEventsPlace *place) {
  return !place->is_partial && qfs_events_path_fits(place->path);
}

static GString *line_of(const QfsChange *change, const QfsEventsPlace *to,
                        const QfsEventsPlace *from) {
  const gboolean is_pair = change->kind == QFS_CHANGE_RENAME || change->kind == QFS_CHANGE_LINK;
  const char *key = to->path, *old_key = is_pair ? from->path : NULL;
  if (!is_reportable(to) || (is_pair && !is_reportable(from)))
    return lost_line_of(key, old_key);
  GString *line = append_time(g_string_new(NULL));
  g_string_append(line, qfs_decimal(change->record->timestamp, &(QfsDecimal){0}));
  g_string_append_c(line, ' ');
  g_string_append(line, qfs_change_kind_name(change->kind));
  g_string_append_c(line, change->is_expiry ? QFS_EVENTS_EXPIRED : ' ');
  if (is_pair) {
    qfs_events_escape(line, old_key);
    g_string_append_c(line, '\t');
  }
  qfs_events_escape(line, *key != '\0' ? key : ".");
  g_string_append_c(line, '\n');
  return line;
}

/* ---- the ring ---- */

static void copy_in_locked(Ring *ring, const char *text, gsize len) {
  gsize at = ring->size % ring->bytes_max, first = MIN(len, ring->bytes_max - at);
  memcpy(ring->bytes + at, text, first);
  memcpy(ring->bytes, text + first, len - first);
}

static void copy_out_locked(const Ring *ring, guint64 from, char *out, gsize len) {
  gsize at = from % ring->bytes_max, first = MIN(len, ring->bytes_max - at);
  memcpy(out, ring->bytes + at, first);
  memcpy(out + first, ring->bytes, len - first);
}

/* Returns the offset after the retained line that starts at `offset`. */
static guint64 next_line_locked(const Ring *ring, guint64 offset) {
  const gsize at = offset % ring->bytes_max, first = ring->bytes_max - at;
  const char *end = memchr(ring->bytes + at, '\n', first);
  if (end != NULL)
    return offset + (gsize)(end - (ring->bytes + at)) + 1;
  end = memchr(ring->bytes, '\n', at);
  return offset + first + (gsize)(end - ring->bytes) + 1;
}

static void drop_oldest_locked(Ring *ring) {
  ring->start = next_line_locked(ring, ring->start);
  ring->dropped++;
}

static guint64 count_lines_locked(const Ring *ring, guint64 from, guint64 to) {
  guint64 n = 0;
  for (guint64 i = from; i < to; i++)
    n += ring->bytes[i % ring->bytes_max] == '\n';
  return n;
}

QfsEvents *qfs_events_new(gsize bytes_max, QfsEventsWake wake, gpointer user_data) {
  QfsEvents *events = g_new0(QfsEvents, 1);
  events->plain.bytes_max = bytes_max;
  events->id = (guint64)g_random_int() << 32 | g_random_int() | 1;
  events->wake = wake;
  events->user_data = user_data;
  g_mutex_init(&events->lock);
  g_queue_init(&events->waiting);
  return events;
}

void qfs_events_free(QfsEvents *events) {
  if (events == NULL)
    return;
  g_assert(g_queue_is_empty(&events->waiting));
  g_mutex_clear(&events->lock);
  g_free(events->plain.bytes);
  g_free(events->detailed.bytes);
  g_free(events);
}

static gpointer take_token_locked(QfsEventsReader *reader) {
  if (reader->token != NULL)
    g_queue_unlink(&reader->events->waiting, &reader->link);
  return g_steal_pointer(&reader->token);
}

/* Removes the first polling reader from the queue and returns its poll token. Returns NULL if no
 * reader is polling. */
static gpointer take_waiting_locked(QfsEvents *events) {
  GList *first = events->waiting.head;
  return first != NULL ? take_token_locked(first->data) : NULL;
}

void qfs_events_add(QfsEvents *events, const QfsChange *change) {
  qfs_events_add_as(events, change, &(QfsEventsPlace){.path = change->record->key},
                    &(QfsEventsPlace){.path = change->old_key});
}

static void append_locked(Ring *ring, const GString *line) {
  g_assert(line->len <= ring->bytes_max);
  if (ring->bytes == NULL)
    ring->bytes = g_malloc(ring->bytes_max);
  while (ring->size + line->len - ring->start > ring->bytes_max)
    drop_oldest_locked(ring);
  copy_in_locked(ring, line->str, line->len);
  ring->size += line->len;
  ring->lines++;
}

static GString *add_author(GString *line, QfsAuthor author) {
  if (author.kind != QFS_AUTHOR_USER)
    return line;
  line->str[line->len - 1] = QFS_EVENTS_AUTHOR;
  return g_string_append_c(g_string_append(line, qfs_author_text(author).text), '\n');
}

/* Appends `line` to the rings, wakes all polling readers and frees `line`. */
static void add_line(QfsEvents *events, GString *line, QfsAuthor author) {
  GSList *woken = NULL;
  g_mutex_lock(&events->lock);
  append_locked(&events->plain, line);
  if (events->keeps_details)
    append_locked(&events->detailed, add_author(line, author));
  for (gpointer token = take_waiting_locked(events); token != NULL;
       token = take_waiting_locked(events))
    woken = g_slist_prepend(woken, token);
  g_mutex_unlock(&events->lock);
  for (GSList *l = woken; l != NULL; l = l->next)
    events->wake(l->data, TRUE, events->user_data);
  g_slist_free(woken);
  g_string_free(line, TRUE);
}

void qfs_events_add_as(QfsEvents *events, const QfsChange *change, const QfsEventsPlace *to,
                       const QfsEventsPlace *from) {
  add_line(events, line_of(change, to, from), qfs_author_of(change->record));
}

void qfs_events_add_missed(QfsEvents *events) {
  add_line(events, append_lost(g_string_new(NULL), 0), (QfsAuthor){0});
}

guint64 qfs_events_size(QfsEvents *events) {
  g_mutex_lock(&events->lock);
  guint64 size = events->plain.size;
  g_mutex_unlock(&events->lock);
  return size;
}

/* ---- readers ---- */

QfsEventsReader *qfs_events_open(QfsEvents *events) {
  QfsEventsReader *reader = g_new0(QfsEventsReader, 1);
  reader->events = events;
  reader->ring = &events->plain;
  reader->link.data = reader;
  return reader;
}

QfsEventsReader *qfs_events_open_at_end(QfsEvents *events) {
  QfsEventsReader *reader = qfs_events_open(events);
  g_mutex_lock(&events->lock);
  reader->shift = reader->end = events->plain.size;
  reader->seen = events->plain.lines;
  reader->has_start = TRUE;
  g_mutex_unlock(&events->lock);
  return reader;
}

static void give_back(QfsEvents *events, gpointer token) {
  if (token != NULL)
    events->wake(token, FALSE, events->user_data);
}

void qfs_events_close(QfsEventsReader *reader) {
  if (reader == NULL)
    return;
  QfsEvents *events = reader->events;
  g_mutex_lock(&events->lock);
  gpointer token = take_token_locked(reader);
  g_mutex_unlock(&events->lock);
  give_back(events, token);
  g_free(reader->gap);
  g_free(reader);
}

/* Returns the offset after the first `lines` lines, which must lie in the retained range. */
static guint64 offset_after_locked(const Ring *ring, guint64 lines) {
  if (lines == ring->lines)
    return ring->size;
  guint64 offset = ring->start;
  for (guint64 i = ring->dropped; i < lines; i++)
    offset = next_line_locked(ring, offset);
  return offset;
}

int qfs_events_start_at(QfsEventsReader *reader, QfsEventsPosition *position) {
  QfsEvents *events = reader->events;
  int error = 0;
  g_mutex_lock(&events->lock);
  if (!events->keeps_details) {
    events->detailed = events->plain;
    events->detailed.bytes = g_memdup2(events->plain.bytes, events->plain.bytes_max);
    events->keeps_details = TRUE;
  }
  const Ring *ring = &events->detailed;
  if (position->log == 0)
    *position = (QfsEventsPosition){events->id, ring->lines};
  if (position->log != events->id || position->lines > ring->lines) {
    error = ESTALE;
  } else if (position->lines < ring->dropped) {
    error = ENODATA;
  } else {
    reader->shift = reader->end = offset_after_locked(ring, position->lines);
    reader->ring = ring;
    reader->seen = position->lines;
    reader->within = FALSE;
    reader->has_start = TRUE;
    g_clear_pointer(&reader->gap, g_free);
  }
  g_mutex_unlock(&events->lock);
  return error;
}

/* Handles a sequential reader whose data at `offset` has been discarded. Prepares the line "TIME
 * 0 lost N", which reports the missed events, and moves the reader to the oldest retained line. */
static void make_gap_locked(QfsEventsReader *reader, guint64 offset) {
  const Ring *ring = reader->ring;
  g_free(reader->gap);
  GString *gap = g_string_new(reader->within ? "\n" : "");
  reader->gap = g_string_free(append_lost(gap, ring->dropped - reader->seen), FALSE);
  reader->gap_at = offset;
  reader->shift = ring->start - (offset + strlen(reader->gap));
  reader->end = ring->start;
  reader->seen = ring->dropped;
  reader->within = FALSE;
}

/* If `offset` lies within the reader's "TIME 0 lost N" line, returns up to `size` bytes of that
 * line from there. Otherwise returns NULL. */
static GBytes *read_gap(const QfsEventsReader *reader, guint64 offset, gsize size) {
  gsize len = reader->gap != NULL ? strlen(reader->gap) : 0;
  if (offset < reader->gap_at || offset - reader->gap_at >= len)
    return NULL;
  gsize from = offset - reader->gap_at;
  return g_bytes_new(reader->gap + from, MIN(size, len - from));
}

static GBytes *read_locked(QfsEventsReader *reader, guint64 from, gsize size) {
  const Ring *ring = reader->ring;
  gsize len = from < ring->size ? MIN(size, ring->size - from) : 0;
  char *text = g_malloc(MAX(len, 1));
  if (len > 0)
    copy_out_locked(ring, from, text, len);
  if (from != reader->end) {
    guint64 known = MIN(from, ring->size);
    reader->seen = ring->dropped + count_lines_locked(ring, ring->start, known);
    reader->within = known > ring->start && ring->bytes[(known - 1) % ring->bytes_max] != '\n';
  }
  for (gsize i = 0; i < len; i++) {
    reader->seen += text[i] == '\n';
    if (text[i] == QFS_EVENTS_EXPIRED && ring == &reader->events->plain)
      text[i] = ' ';
  }
  if (len > 0)
    reader->within = text[len - 1] != '\n';
  reader->end = from + len;
  return g_bytes_new_take(text, len);
}

int qfs_events_read(QfsEventsReader *reader, guint64 offset, gsize size, GBytes **out_data) {
  QfsEvents *events = reader->events;
  int error = 0;
  g_mutex_lock(&events->lock);
  const Ring *ring = reader->ring;
  GBytes *data = read_gap(reader, offset, size);
  guint64 from = offset + reader->shift;
  if (data == NULL && from < ring->start && offset == 0 && !reader->has_start) {
    from = reader->shift = ring->start;
  } else if (data == NULL && from < ring->start) {
    if (from == reader->end) {
      make_gap_locked(reader, offset);
      data = read_gap(reader, offset, size);
    } else {
      error = ENODATA;
    }
  }
  if (data == NULL && error == 0)
    data = read_locked(reader, from, size);
  g_mutex_unlock(&events->lock);
  if (error == 0)
    *out_data = data;
  return error;
}

gboolean qfs_events_poll(QfsEventsReader *reader, gpointer token) {
  QfsEvents *events = reader->events;
  g_mutex_lock(&events->lock);
  gpointer previous = take_token_locked(reader);
  gboolean readable = reader->end < reader->ring->size;
  if (!readable && token != NULL) {
    reader->token = token;
    g_queue_push_tail_link(&events->waiting, &reader->link);
  }
  g_mutex_unlock(&events->lock);
  give_back(events, previous);
  if (readable)
    give_back(events, token);
  return readable;
}
