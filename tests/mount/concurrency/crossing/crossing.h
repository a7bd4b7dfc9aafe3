/* crossing.h - a test that combines every way to write a file with every way to read it, and
 * checks that readers see only data that was written.
 *
 * A run consists of rounds. In each round, one process writes a file in one way while up to
 * three other processes read it, each in its own way. All random choices derive from the seed.
 * Each read is checked against the file's history (history.h):
 * - It may return only versions that existed while the read was in progress.
 * - It may not return a version older than the last write that completed before the read began,
 *   or older than a version that the same reader has already seen.
 * - It may return zeros only in holes.
 *
 * The first two rules have one exception. A reader that continues where it stopped may finish a
 * value that O_TRUNC has replaced, until the new value is written as a log (S127 in
 * fs/doc/reference.md).
 *
 * For each pair of a writer and a reader, the table in ways.c states how much of one read must
 * come from a single version.
 *
 * If the writer uses O_TRUNC or creates the file, the stronger guarantees of that table hold
 * only within a hold. They are checked with --long-hold, on a mount whose overwrite_wait outlasts
 * any stall. Without that option, such reads need only meet level `b` (each byte comes from some
 * valid version).
 *
 * With --ordinary, all reads need only meet level `b`, and zeros may follow the end of a
 * truncated file. ext4 and tmpfs guarantee no more than that.
 *
 * The processes are single-threaded and communicate through shared memory. A wrong read is
 * printed and counted. A writer exits if one of its system calls fails.
 */
#pragma once

#include "history.h"
#include "tests/sim/random.h"

#define WAYS_MAX 24
/* Maximum number of bytes that write(2) stores atomically. A larger write becomes several puts. */
#define ONE_WRITE_MAX 1044480u

typedef struct {
  /* Numbers of all reads and of wrong reads. They are updated atomically. */
  gint64 passes, wrong;
} Cell;

typedef struct {
  const char *path;     /* Path of the file under test. */
  const char *quorumfs; /* Path of the program that runs `quorumfs put`, or NULL. */
  gboolean ordinary, long_hold;
  /* TRUE if the filesystem supports O_DIRECT, as tmpfs does since Linux 6.6. */
  gboolean has_direct;
  guint64 seed;
  guint32 size; /* Typical file size of this round. Actual sizes are chosen around it. */
  History *history;
  /* Counters in shared memory, indexed by way to write and by way to read. */
  Cell (*cell)[WAYS_MAX];
} Crossing;

/* --- ways.c, writers.c, in_place.c --- */

typedef struct {
  const Crossing *crossing;
  History *history;
  guint way;
  SimRandom random;
  int fd; /* Descriptor that stays open between changes, or -1. */
  int fd_flags;
  guint8 *bytes; /* Buffer of FILE_MAX bytes, aligned for O_DIRECT. */
} Writer;

typedef struct {
  const char *name;
  /* Changes the file once. Returns FALSE if the round must end because the file or its history
   * is full. */
  gboolean (*change)(Writer *writer);
  int flags;            /* Flags for open(2). */
  const char *promises; /* One guarantee letter (see ways.c) for each way to read. */
} WayToWrite;

extern const WayToWrite ways_to_write[];
extern const guint n_ways_to_write;
/* Returns FALSE if this way to write needs O_DIRECT or the quorumfs program, and that is
 * unavailable. */
gboolean is_possible(const Crossing *crossing, guint way);

/* Runs the writer of one round, which makes at most `changes` changes to the file. */
void write_for(const Crossing *crossing, guint way, guint64 seed, guint changes);
/* Creates the file with about the round's size, before the readers start. */
void write_first(const Crossing *crossing, guint way, guint64 seed);

/* Helpers for the functions that implement the ways to write. */
guint32 draw_size(Writer *writer);
int writer_open(Writer *writer, int flags);
void writer_close(Writer *writer);
/* Writes `len` bytes at `offset`, or at the file position if `offset` is -1. Exits on failure. */
void write_all(Writer *writer, int fd, const guint8 *bytes, gsize len, gint64 offset);
void fail(const char *what) G_GNUC_NORETURN;
gboolean change_by_replacing(Writer *writer);
gboolean change_by_pieces(Writer *writer);
gboolean change_by_unlinking(Writer *writer);
gboolean change_by_renaming(Writer *writer);
gboolean change_by_put(Writer *writer);
gboolean change_by_any(Writer *writer);
gboolean change_in_place(Writer *writer);
gboolean change_by_append(Writer *writer);
gboolean change_by_truncate(Writer *writer);
gboolean change_by_mapping(Writer *writer);
gboolean change_by_aio(Writer *writer);
gboolean change_by_copy(Writer *writer);
gboolean change_by_fallocate(Writer *writer);

/* --- readers.c --- */

typedef struct Reader Reader;

/* The path by which data reaches a reader. It determines when the reader may see zeros past the
 * end of the file. When the kernel truncates a file it clears the rest of the last page, even
 * while a reader is copying from that page. */
typedef enum {
  THROUGH_REQUESTS, /* O_DIRECT reads, which never return zeros past the end. */
  THROUGH_PAGES,    /* The page cache, which may return zeros past the end after truncate(2). */
  THROUGH_A_MAP,    /* A mapping, which always exposes the zeros past the end of the file. */
} Through;

typedef struct {
  const char *name;
  void (*pass)(Reader *reader); /* Reads the file once and checks the result. */
  Through through;
} WayToRead;

extern const WayToRead ways_to_read[];
extern const guint n_ways_to_read;

/* Runs one reader, which reads and checks the file repeatedly until the round ends. */
void read_for(const Crossing *crossing, guint way_to_write, guint way, guint64 seed);

/* --- judge.c --- */

/* The ranges of versions that one read is allowed to have seen. */
typedef struct {
  const Crossing *crossing;
  guint way_to_write, way; /* Indexes of the cell that counts this read. */
  /* Range of the versions that existed while the open call was in progress. */
  guint32 open_from, open_to;
  gint64 began_us;
  /* Newest finished version when the read began. Later versions were still being written. */
  guint32 finished;
  guint32 from, to; /* Range of the versions that existed during the read. */
  /* Newest version that this reader has read whole. Its later reads must not see an older one. */
  guint32 shown;
  guint32 held; /* Oldest version that the reader may still be reading sequentially. */
  gboolean wrong;
} Look;

/* Each of these functions checks one observation of a reader and reports any violation. `ended`
 * means that the reader found the end of the file after these bytes. */
void judge_bytes(Look *look, guint32 offset, const guint8 *bytes, gsize len, gboolean ended);
void judge_size(Look *look, gint64 size);
void judge_absence(Look *look);
/* Checks that a SIGBUS at `offset` of a mapping is explained by a version that ends before that
 * page. */
void judge_bus_error(Look *look, guint32 offset);
void judge_error(Look *look, const char *call);
/* Counts a wrong result. Returns FALSE if enough failures of this cell have been printed
 * already. The column n_ways_to_read counts wrong results that the writer itself observes. */
gboolean count_wrong(const Crossing *crossing, guint way_to_write, guint way);
