/* events.c - the ring buffer behind .quorumfs/events, and its readers. See events.h.
 *
 * `lock` protects all mutable fields. Poll tokens are returned only after the lock has been
 * released.
 */
#include "fs/control/events.h"
#include "fs/util/printable.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/decimal.h"

#include <errno.h>
#include <string.h>

/* The line of a lost change keeps at most this many bytes of each path, before escaping. It is
 * short so that changes in a deep tree do not displace the other events. */
#define LOST_PATH_BYTES_MAX 512
/* The length of the longest escape sequence, \0ooo. */
#define ESCAPE_BYTES_MAX 5

struct QfsEvents {
  QfsEventsWake wake;
  gpointer user_data;
  gsize bytes_max;
  guint64 id; /* See QfsEventsPosition. */
  GMutex lock;
  char *ring; /* Byte N of the file is ring[N % bytes_max]. NULL until the first line is added. */
  guint64 start; /* File offset of the oldest retained line. */
  guint64 size;
  guint64 lines;   /* Number of lines added. */
  guint64 dropped; /* Number of discarded lines, all of which precede `start`. */
  GQueue waiting;  /* Readers that are polling and have a token. */
};

struct QfsEventsReader {
  QfsEvents *events;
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

static void copy_in_locked(QfsEvents *events, const char *text, gsize len) {
  gsize at = events->size % events->bytes_max, first = MIN(len, events->bytes_max - at);
  memcpy(events->ring + at, text, first);
  memcpy(events->ring, text + first, len - first);
}

static void copy_out_locked(const QfsEvents *events, guint64 from, char *out, gsize len) {
  gsize at = from % events->bytes_max, first = MIN(len, events->bytes_max - at);
  memcpy(out, events->ring + at, first);
  memcpy(out + first, events->ring, len - first);
}

/* Returns the offset after the retained line that starts at `offset`. */
static guint64 next_line_locked(const QfsEvents *events, guint64 offset) {
  const gsize at = offset % events->bytes_max, first = events->bytes_max - at;
  const char *end = memchr(events->ring + at, '\n', first);
  if (end != NULL)
    return offset + (gsize)(end - (events->ring + at)) + 1;
  end = memchr(events->ring, '\n', at);
  return offset + first + (gsize)(end - events->ring) + 1;
}

static void drop_oldest_locked(QfsEvents *events) {
  events->start = next_line_locked(events, events->start);
  events->dropped++;
}

static guint64 count_lines_locked(const QfsEvents *events, guint64 from, guint64 to) {
  guint64 n = 0;
  for (guint64 i = from; i < to; i++)
    n += events->ring[i % events->bytes_max] == '\n';
  return n;
}

QfsEvents *qfs_events_new(gsize bytes_max, QfsEventsWake wake, gpointer user_data) {
  QfsEvents *events = g_new0(QfsEvents, 1);
  events->bytes_max = bytes_max;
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
  g_free(events->ring);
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

/* Appends `line` to the ring, wakes all polling readers and frees `line`. */
static void add_line(QfsEvents *events, GString *line) {
  g_assert(line->len <= events->bytes_max);
  GSList *woken = NULL;
  g_mutex_lock(&events->lock);
  if (events->ring == NULL)
    events->ring = g_malloc(events->bytes_max);
  while (events->size + line->len - events->start > events->bytes_max)
    drop_oldest_locked(events);
  copy_in_locked(events, line->str, line->len);
  events->size += line->len;
  events->lines++;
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
  add_line(events, line_of(change, to, from));
}

void qfs_events_add_missed(QfsEvents *events) {
  add_line(events, append_lost(g_string_new(NULL), 0));
}

guint64 qfs_events_size(QfsEvents *events) {
  g_mutex_lock(&events->lock);
  guint64 size = events->size;
  g_mutex_unlock(&events->lock);
  return size;
}

/* ---- readers ---- */

QfsEventsReader *qfs_events_open(QfsEvents *events) {
  QfsEventsReader *reader = g_new0(QfsEventsReader, 1);
  reader->events = events;
  reader->link.data = reader;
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
static guint64 offset_after_locked(const QfsEvents *events, guint64 lines) {
  if (lines == events->lines)
    return events->size;
  guint64 offset = events->start;
  for (guint64 i = events->dropped; i < lines; i++)
    offset = next_line_locked(events, offset);
  return offset;
}

int qfs_events_start_at(QfsEventsReader *reader, QfsEventsPosition *position) {
  QfsEvents *events = reader->events;
  int error = 0;
  g_mutex_lock(&events->lock);
  if (position->log == 0)
    *position = (QfsEventsPosition){events->id, events->lines};
  if (position->log != events->id || position->lines > events->lines) {
    error = ESTALE;
  } else if (position->lines < events->dropped) {
    error = ENODATA;
  } else {
    reader->shift = reader->end = offset_after_locked(events, position->lines);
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
  const QfsEvents *events = reader->events;
  g_free(reader->gap);
  GString *gap = g_string_new(reader->within ? "\n" : "");
  reader->gap = g_string_free(append_lost(gap, events->dropped - reader->seen), FALSE);
  reader->gap_at = offset;
  reader->shift = events->start - (offset + strlen(reader->gap));
  reader->end = events->start;
  reader->seen = events->dropped;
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
  const QfsEvents *events = reader->events;
  gsize len = from < events->size ? MIN(size, events->size - from) : 0;
  char *text = g_malloc(MAX(len, 1));
  if (len > 0)
    copy_out_locked(events, from, text, len);
  if (from != reader->end) {
    guint64 known = MIN(from, events->size);
    reader->seen = events->dropped + count_lines_locked(events, events->start, known);
    reader->within = known > events->start && events->ring[(known - 1) % events->bytes_max] != '\n';
  }
  for (gsize i = 0; i < len; i++) {
    reader->seen += text[i] == '\n';
    if (text[i] == QFS_EVENTS_EXPIRED && !reader->has_start)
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
  GBytes *data = read_gap(reader, offset, size);
  guint64 from = offset + reader->shift;
  if (data == NULL && from < events->start && offset == 0 && !reader->has_start) {
    from = reader->shift = events->start;
  } else if (data == NULL && from < events->start) {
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
  gboolean readable = reader->end < events->size;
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
