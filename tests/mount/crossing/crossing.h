/* crossing.h - every way to write a file crossed with every way to read it: who reads sees what
 * somebody wrote.
 *
 * A run consists of rounds. In each, one process writes one file in one way, and up to three others
 * read it, each in its own way, all drawn by lot from the seed. Each read is judged by the file's
 * history (history.h): it shows versions that were there while it lasted, none older than the last
 * write that had returned before it began, or than what the same reader saw before, and zeros only
 * in holes. How much of it has to be of the same version is told by the table in ways.c, for each
 * way to write and to read.
 *
 * Beside a writer that uses O_TRUNC or creates the file, the stronger promises of that table hold
 * only if nobody pauses. They are checked only with --timed, which counts the reads that break one
 * of them during a pause as excused. Without that option such reads are held to `b`, and no result
 * depends on the speed of the machine.
 *
 * With --ordinary everything is judged as `b` of that table, and zeros may follow the end of a file
 * that is cut: ext4 and tmpfs promise no more.
 */
#pragma once

#include "history.h"
#include "tests/sim/random.h"

G_BEGIN_DECLS

#define WAYS_MAX 24
#define ONE_WRITE_MAX 1044480u /* bytes that write(2) puts at once; of more it makes several puts */

typedef struct {
  gint64 passes, wrong, excused; /* atomic */
} Cell;

typedef struct {
  const char *path;     /* of the file */
  const char *quorumfs; /* the program, for `quorumfs put`; NULL: there is none */
  gboolean ordinary, timed;
  gboolean has_direct; /* O_DIRECT works there: on tmpfs since Linux 6.6 */
  guint64 seed;
  guint32 size; /* about which the sizes of this round are drawn */
  History *history;
  Cell (*cell)[WAYS_MAX]; /* shared: of each way to write, and to read */
} Crossing;

/* --- ways.c, writers.c, in_place.c --- */

typedef struct {
  const Crossing *crossing;
  History *history;
  guint way;
  SimRandom random;
  int fd; /* kept from one change to the next, or -1 */
  int fd_flags;
  guint8 *bytes; /* of FILE_MAX, aligned for O_DIRECT */
} Writer;

typedef struct {
  const char *name;
  /* once; FALSE: the round is over, as the file or its history is full */
  gboolean (*change)(Writer *writer);
  int flags;            /* of open(2) */
  const char *promises; /* a letter for each way to read */
} WayToWrite;

extern const WayToWrite ways_to_write[];
extern const guint n_ways_to_write;
gboolean is_possible(const Crossing *crossing, guint way);

void write_for(const Crossing *crossing, guint way, guint64 seed, guint changes);
/* A file of about the round's size, which readers find. */
void write_first(const Crossing *crossing, guint way, guint64 seed);

/* For the ways. */
guint32 draw_size(Writer *writer);
int writer_open(Writer *writer, int flags);
void writer_close(Writer *writer);
/* offset -1: write(2) */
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

/* What the bytes come through. Where the kernel cuts a file it clears the rest of the last page,
 * under the hands of who copies from that. */
typedef enum {
  THROUGH_REQUESTS, /* O_DIRECT */
  THROUGH_PAGES,    /* those that truncate(2) cuts */
  THROUGH_A_MAP,    /* any, as a mapping shows what is behind the end */
} Through;

typedef struct {
  const char *name;
  void (*pass)(Reader *reader); /* reads and judges once */
  Through through;
} WayToRead;

extern const WayToRead ways_to_read[];
extern const guint n_ways_to_read;

void read_for(const Crossing *crossing, guint way_to_write, guint way, guint64 seed);

/* --- judge.c --- */

/* What one read may have seen. */
typedef struct {
  const Crossing *crossing;
  guint way_to_write, way;    /* the cell that it counts for */
  guint32 open_from, open_to; /* versions that were there while the descriptor was opened */
  gint64 began_us;
  guint32 finished; /* when it began to be read: later ones were being written */
  guint32 from, to; /* versions that were there while it was read */
  guint32 shown;    /* the latest one that was read whole: who reads again sees none before it */
  gboolean wrong;
} Look;

/* Each reports what is wrong. `ended`: the file's end was found after these bytes. */
void judge_bytes(Look *look, guint32 offset, const guint8 *bytes, gsize len, gboolean ended);
void judge_size(Look *look, gint64 size);
void judge_absence(Look *look);
/* A mapping has no page there. */
void judge_bus_error(Look *look, guint32 offset);
void judge_error(Look *look, const char *call);
/* Column n_ways_to_read is for what a writer is told himself. FALSE: enough of this cell was
 * reported. */
gboolean count_wrong(const Crossing *crossing, guint way_to_write, guint way);

G_END_DECLS
