/* history.h - the versions that one file went through, shared by its writer and its readers.
 *
 * Owns: what each version consists of, and the bytes that tell who wrote them. Leaves to judge.c
 * what a reader may see.
 *
 * A file has one writer at a time, so that its versions are a sequence. The writer drafts the
 * version that a system call will make, publishes it as begun, makes the call, and marks it
 * finished. A reader notes what was finished when it began and what was begun when it ended: it may
 * have seen these versions and those between them, and no others.
 *
 * Each byte follows from the version that wrote it, the round, and where it lies, and none is 0: a
 * few of them tell who wrote them, and a zero is a hole, or nobody's.
 *
 * Threading: the writer's functions are for the one writer; the readers' for any process, of
 * published versions.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

#define VERSIONS_MAX 16384 /* of one round: a number fits into 14 bits */
#define EXTENTS_MAX 40
#define FILE_MAX (8u << 20) /* bytes */

typedef enum {
  STATE_VALUE,
  STATE_PASSING, /* the emptiness between an open with O_TRUNC and the first write */
  STATE_ABSENT,  /* there is no such name */
} State;

typedef struct {
  guint32 start; /* up to the next one, or the end */
  guint32 by;    /* number of the version that wrote it; 0: a hole */
} Extent;

typedef struct {
  State state;
  gboolean cut; /* by truncate(2), to less */
  guint way;    /* index in `ways`: how it was made */
  guint file;   /* raised when the name leads to another file: what was open stays as it was */
  guint put;    /* raised by `quorumfs put` as well: what was open may stay as it was, or follow */
  gint64 begun_us;
  gint64 finished_us; /* 0: under way */
  guint32 size;
  guint n_extents;
  Extent extent[EXTENTS_MAX];
} Version;

typedef struct {
  guint32 begun, finished; /* atomic: numbers of versions */
  guint32 stop;            /* atomic */
  guint32 round;           /* constant while readers run */
  guint32 drafted;         /* the writer's: the newest version, begun or not */
  Version version[VERSIONS_MAX];
} History;

History *history_new(void);
void history_restart(History *h, guint32 round);

/* --- for the writer --- */

/* A copy of the newest version, to be changed. Several may be drafted before they begin. NULL: the
 * round is full. */
Version *history_draft(History *h, guint way);
guint32 history_number(const History *h, const Version *version);
/* Bytes [offset, offset + len) become those of version `by`, 0: zeros; between the end and `offset`
 * there is a hole. */
void version_write(Version *version, guint32 offset, guint32 len, guint32 by);
void version_truncate(Version *version, guint32 size);
/* Has it nearly as many extents as it may have? The next change should then replace all of it. */
gboolean version_is_crowded(const Version *version);
/* What is drafted so far may be seen from now on; must be seen from now on. */
void history_begin(History *h);
void history_finish(History *h);
/* The bytes that version `by` writes at `offset`. */
void history_fill(const History *h, guint32 by, guint32 offset, guint8 *bytes, gsize len);

/* --- for readers --- */

guint32 history_begun(const History *h);
guint32 history_finished(const History *h);
/* How many of the bytes from `offset` on are this version's. Zeros may follow its end, up to
 * `zeros_to`. */
gsize version_match(const History *h, const Version *version, guint32 offset, const guint8 *bytes,
                    gsize len, guint32 zeros_to);
/* Which version wrote the bytes from `offset` on, and how many; the newest one where few bytes fit
 * several. 0: zeros, or a byte of nobody. */
guint32 history_find_writer(const History *h, guint32 offset, const guint8 *bytes, gsize len,
                            gsize *out_len);

G_END_DECLS
