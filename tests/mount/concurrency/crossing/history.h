/* history.h - the sequence of versions of one file, shared by its writer and its readers.
 *
 * This module records the content of each version and generates bytes that identify the version
 * that wrote them. judge.c decides which versions a reader may see.
 *
 * A file has one writer at a time, so its versions form a sequence. The writer drafts the
 * version that a system call will create, publishes it as begun, makes the call, and marks the
 * version as finished. A reader notes the newest finished version before its read and the newest
 * begun version after its read. It may have seen only these two versions and the versions
 * between them.
 *
 * Each byte is derived from the version that wrote it, the round and its offset, and is never
 * zero. A few bytes therefore identify their version, and a zero is either a hole or an error.
 *
 * Only the single writer may call the writer's functions. Any process may call the readers'
 * functions on published versions. Internal errors abort the process.
 */
#pragma once

#include <glib.h>

/* Maximum number of versions per round. A version number fits in 14 bits. */
#define VERSIONS_MAX 16384
#define EXTENTS_MAX 40
#define FILE_MAX (8u << 20) /* Maximum size of the file in bytes. */

typedef enum {
  STATE_VALUE,
  STATE_PASSING, /* The file is empty between an open with O_TRUNC and the first write. */
  STATE_ABSENT,  /* The file's name does not exist. */
} State;

typedef struct {
  guint32 start; /* Offset of the extent. It ends at the next extent or at the end of the file. */
  guint32 by;    /* Number of the version that wrote the extent, or 0 for a hole. */
} Extent;

typedef struct {
  State state;
  gboolean cut; /* TRUE if truncate(2) created this version by shrinking the file. */
  guint way;    /* Index in ways_to_write of the way that created this version. */
  /* Incremented when the name starts to refer to another file. Open descriptors keep the old
   * file. */
  guint file;
  /* Like `file`, but `quorumfs put` also increments it. After a put, an open descriptor may see
   * either the old or the new value. */
  guint put;
  guint value; /* Incremented when an open with O_TRUNC or an unlink ends a value. */
  /* TRUE if this value has been written through a descriptor without O_TRUNC, as a log is. */
  gboolean logged;
  gint64 begun_us;
  gint64 finished_us; /* Time at which the change finished, or 0 while it is in progress. */
  guint32 size;
  guint n_extents;
  Extent extent[EXTENTS_MAX];
} Version;

typedef struct {
  guint32 begun, finished; /* Numbers of the newest begun and finished versions. Atomic. */
  guint32 stop;            /* Set atomically to make the readers stop. */
  guint32 round;           /* Number of the round. It does not change while readers run. */
  /* Number of the newest version, even if it has not begun. Only the writer uses this field. */
  guint32 drafted;
  Version version[VERSIONS_MAX];
} History;

/* Allocates a history in memory that forked processes share. It is never freed. */
History *history_new(void);
/* Resets the history for a new round, in which the file is initially absent. */
void history_restart(History *h, guint32 round);

/* --- for the writer --- */

/* Appends a copy of the newest version and returns it for the writer to modify. Several versions
 * may be drafted before they begin. Returns NULL if the round has reached VERSIONS_MAX. */
Version *history_draft(History *h, guint way);
guint32 history_number(const History *h, const Version *version);
/* Records that version `by` wrote the range [offset, offset + len), or that the range is zeros
 * if `by` is 0. A gap between the end of the file and `offset` becomes a hole. */
void version_write(Version *version, guint32 offset, guint32 len, guint32 by);
void version_truncate(Version *version, guint32 size);
/* Returns TRUE if the version has nearly EXTENTS_MAX extents. The next change should then
 * overwrite the whole file. */
gboolean version_is_crowded(const Version *version);
/* After history_begin, readers may see the versions drafted so far. After history_finish, new
 * reads must not see any older version. */
void history_begin(History *h);
void history_finish(History *h);
/* Fills `bytes` with the data that version `by` writes at `offset`. */
void history_fill(const History *h, guint32 by, guint32 offset, guint8 *bytes, gsize len);

/* --- for readers --- */

guint32 history_begun(const History *h);
guint32 history_finished(const History *h);
/* Returns how many leading bytes match the content of `version` at `offset`. Zeros past the end
 * of the version also match, up to the offset `zeros_to`. */
gsize version_match(const History *h, const Version *version, guint32 offset, const guint8 *bytes,
                    gsize len, guint32 zeros_to);
/* Returns the number of the version that wrote the leading bytes at `offset`, and stores the
 * length of the match in `out_len`. If several versions match equally well, the newest wins.
 * Returns 0 for zeros and for a byte that no version wrote. */
guint32 history_find_writer(const History *h, guint32 offset, const guint8 *bytes, gsize len,
                            gsize *out_len);
