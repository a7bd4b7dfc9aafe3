/* row.h - one row of the trash, decoded.
 *
 * The store packs seven kinds of row into the fields of a record (storage/record/trash_entry.h). The
 * commands unpack each record once, here. The first three kinds are *entries*, which have a file. The
 * others are *losses*, which only say that the trash lacks something.
 *
 * Threading: the functions are pure and may be called from any thread.
 */
#pragma once

#include "storage/record/author.h"
#include "storage/record/trash_entry.h"

typedef enum {
  QFS_ROW_DELETED,      /* A file or directory that was deleted. */
  QFS_ROW_RENAMED_OVER, /* A file whose name another one took by a rename. */
  QFS_ROW_REPLACED,     /* A value that was overwritten, while its file kept its name. */
  QFS_ROW_LOST,         /* One deletion whose file the trash does not have. */
  /* The remaining kinds are *ranges*. Each stands for any number of deletions up to its time, and is
   * stored under a name that no file can have (qfs_name_is_range). */
  QFS_ROW_RANGE,         /* It sums up rows of the kind QFS_ROW_LOST. */
  QFS_ROW_ADVANCE_RANGE, /* It was stored ahead of its deletions, which have left no other row. */
  QFS_ROW_EXPIRY_MARK,   /* The first entries of a removal may have expired, and the rest not. */
} QfsTrashRowKind;

/* All times are in nanoseconds since 1970. */
typedef struct {
  QfsTrashRowKind kind;
  guint64 until;     /* The sequence number of the write that stored the row. */
  guint64 directory; /* The number of the directory that had the name. */
  guint64 at_number; /* In its name: `directory`, or the file for a value of a hard link. */
  gint64 time_ns;    /* The time of the deletion or replacement. For a range, that of the last. */
  gint64 born_ns;    /* The birth time of the file. For a loss, it is 1 if unknown. */
  gint64 changed_ns, modified_ns; /* The ctime and mtime of an entry. They are 0 for a loss. */
  /* For an expiry mark, the time of the last deletion that has expired, or G_MAXINT64 if unknown. */
  gint64 expired_ns;
  /* A number for the deleting process, or 0 if it is unknown. All files that were renamed over share one
   * number that no process has, and all replaced values share another. */
  guint process;
  QfsAuthor remover;     /* The user who deleted or replaced the file, if known. */
  gboolean is_directory; /* A directory was deleted or lost. */
  gboolean has_deadline; /* The file was a key that expires. */
  QfsRecord *file;       /* The file of an entry, or NULL for a loss. */
} QfsTrashRow;

/* Decodes a record that is stored under a history key. Returns a new row, or NULL if the record is only a
 * version for snapshots, or has another key. */
QfsTrashRow *qfs_trash_row_new(const QfsRecord *record);
/* Returns a new copy of a replaced value of a hard-linked file, for one of its names in `directory`. */
QfsTrashRow *qfs_trash_row_copy_for_link(const QfsTrashRow *value, guint64 directory);
void qfs_trash_row_free(QfsTrashRow *row);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsTrashRow, qfs_trash_row_free)

gboolean qfs_trash_row_is_loss(const QfsTrashRow *row);
gboolean qfs_trash_row_is_range(const QfsTrashRow *row);
/* Returns TRUE if the deletion or replacement `a` came after `b`. */
gboolean qfs_trash_row_is_later(const QfsTrashRow *a, const QfsTrashRow *b);
/* Returns the row's time in whole seconds. */
gint64 qfs_trash_row_time_s(const QfsTrashRow *row);
/* Returns the allocated name that `--at` takes for the row. An entry is in that directory of .quorumfs/at. */
char *qfs_trash_row_name(const QfsTrashRow *row);
/* Returns the number of the directory that contains the key of a current file. */
guint64 qfs_directory_of_key(const char *key);
