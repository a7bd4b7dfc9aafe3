/* events.h - a text log of the latest acknowledged changes, which is the content of
 * .quorumfs/events.
 *
 * Each change is one line:
 *
 *     TIME TIMESTAMP put|attr|mkdir|symlink|mknod|delete KEY
 *     TIME TIMESTAMP rename|link KEY<TAB>NEW-KEY
 *
 * TIME is the wall-clock time in UTC at which the line was added, such as 2026-12-18T10:00:00Z.
 * TIMESTAMP is the timestamp of the version that the change created. Keys are escaped by
 * qfs_events_escape so that they contain no newline. The root is written as ".".
 *
 * For a reader that has called qfs_events_start_at, the space after `delete` is QFS_EVENTS_EXPIRED if
 * the key has expired. If a user has made the change, the line ends with QFS_EVENTS_AUTHOR and a
 * QfsAuthorText. Other readers see no difference, so scripts that parse the file keep working.
 *
 * A change whose path is too long or is not completely known is lost. Its line names a path at or
 * below which the change lies, or two such paths for a rename or link:
 *
 *     TIME 0 lost 1<TAB>KEY[<TAB>NEW-KEY]
 *
 * The file only grows: offset N is byte N of all lines since the mount. Only the latest complete
 * lines, up to `bytes_max` bytes, are retained. A reader that starts at offset 0 gets the
 * retained lines, beginning with the oldest, unless it has called qfs_events_start_at.
 *
 * A sequential reader whose next bytes are no longer retained has fallen behind. It gets the
 * line "TIME 0 lost N" in place of the N lines that it missed, preceded by a newline if it was
 * in the middle of a line, and then continues at the oldest retained line. Any other read of
 * discarded data fails with ENODATA.
 *
 * A reader that waits for new lines leaves a poll token, which is an opaque pointer that this
 * module hands back through the `wake` callback.
 *
 * Threading: any thread may call these functions, but only one thread at a time may use a given
 * reader. The module has one lock and takes no other lock while holding it. The `wake` callback
 * is called without the lock.
 */
#pragma once

#include "cluster/change_feed.h"

#include <sys/ioctl.h>

#define QFS_EVENTS_BYTES_MAX (1u << 20)
/* In a key, these characters would be escaped. */
#define QFS_EVENTS_EXPIRED '\v'
#define QFS_EVENTS_AUTHOR '\f'
/* The longest path that is reported, in bytes after escaping. Every path that a system call accepts
 * fits, even if each of its bytes is escaped. */
#define QFS_EVENTS_PATH_MAX (20u << 10)
/* The longest line in bytes: two paths, the time, the timestamp, the type and the author. */
#define QFS_EVENTS_LINE_MAX (2 * QFS_EVENTS_PATH_MAX + 256)

/* The location of a change, both as an internal key and as a user-visible path. */
typedef struct {
  const char *key, *path;
  /* Set if `path` is only an ancestor of the changed name. It is "" if no ancestor is known. */
  gboolean is_partial;
} QfsEventsPlace;
/* The place of a change about whose location nothing is known. */
#define QFS_EVENTS_ANYWHERE (&(const QfsEventsPlace){.key = "", .path = "", .is_partial = TRUE})

/* A place between two lines of an event log. `quorumfs watch` prints it as a token. */
typedef struct {
  guint64 log;   /* The log's random, nonzero identifier. */
  guint64 lines; /* Number of lines before this place, including discarded ones. */
} QfsEventsPosition;

/* Calls qfs_events_start_at for a descriptor of .quorumfs/events whose offset is 0. The number
 * changes with the form of the lines, so that no command misreads them. */
#define QFS_IOCTL_EVENTS_START _IOWR('q', 5, QfsEventsPosition)

typedef struct QfsEvents QfsEvents;
typedef struct QfsEventsReader QfsEventsReader;

/* Callback that hands a token given to qfs_events_poll back to its owner. Each token is handed
 * back exactly once. If `readable` is set, the reader that polled with the token has data to
 * read; otherwise the callback should only free the token. */
typedef void (*QfsEventsWake)(gpointer token, gboolean readable, gpointer user_data);

/* Creates an empty event log that retains at most `bytes_max` bytes. That must be enough for any
 * line that is added, which QFS_EVENTS_LINE_MAX always is. */
QfsEvents *qfs_events_new(gsize bytes_max, QfsEventsWake wake, gpointer user_data);
/* Frees the event log. All of its readers must have been closed. Accepts NULL. */
void qfs_events_free(QfsEvents *events);

/* Appends a line for `change` and wakes the readers that are polling. */
void qfs_events_add(QfsEvents *events, const QfsChange *change);
/* Like qfs_events_add, but prints the path of `to` instead of the record's key, and that of `from`
 * as the source of a rename or link. Other changes ignore `from`. If a path is partial or too long,
 * the change is reported as lost. */
void qfs_events_add_as(QfsEvents *events, const QfsChange *change, const QfsEventsPlace *to,
                       const QfsEventsPlace *from);
/* Appends the line "TIME 0 lost 0", which means that this host has missed an unknown number of
 * changes. */
void qfs_events_add_missed(QfsEvents *events);
/* Returns the total size in bytes of all lines added so far, including discarded ones. */
guint64 qfs_events_size(QfsEvents *events);

/* Creates a reader, which the caller frees with qfs_events_close. */
QfsEventsReader *qfs_events_open(QfsEvents *events);
/* Likewise, but offset 0 of the reader is the end of the log. */
QfsEventsReader *qfs_events_open_at_end(QfsEvents *events);
/* Frees a reader. If the reader is polling, its token is handed back through the wake callback.
 * Accepts NULL. */
void qfs_events_close(QfsEventsReader *reader);
/* Makes offset 0 of the reader refer to *position. If position->log is 0, uses the end of the log
 * and stores that in *position. Returns 0, ESTALE if the position is not one of this log, or
 * ENODATA if a line after it has been discarded. An error changes nothing. */
int qfs_events_start_at(QfsEventsReader *reader, QfsEventsPosition *position);
/* Reads up to `size` bytes at `offset` without blocking. Returns 0 and stores the bytes in
 * *out_data, which is empty at the end of the file. Returns ENODATA if the bytes are no longer
 * retained. */
int qfs_events_read(QfsEventsReader *reader, guint64 offset, gsize size, GBytes **out_data);
/* Returns TRUE if there is data after the end of the reader's last read. In that case `token`,
 * which may be NULL, is handed back through the wake callback at once; otherwise it is kept
 * until data arrives. A token left by the reader's previous poll is always handed back. */
gboolean qfs_events_poll(QfsEventsReader *reader, gpointer token);

/* Returns TRUE if `path` has at most QFS_EVENTS_PATH_MAX bytes after escaping. */
gboolean qfs_events_path_fits(const char *path);
/* Appends `key` to `out`, escaping backslashes and control characters in the notation of the
 * shell's `printf %b`: \\, \n, \t, \r and \0ooo. */
void qfs_events_escape(GString *out, const char *key);
/* Reverses qfs_events_escape. Returns a newly allocated string. */
char *qfs_events_unescape(const char *text, gsize len);
