/* changes.h - the changes of a transaction that can be held in the write buffer
 * (write_buffer.h).
 *
 * A QfsChanges owns its arrays and their elements. Only one thread may use it at a time. The
 * functions cannot fail.
 */
#pragma once

#include "storage/files/chunk_file.h"

G_BEGIN_DECLS

/* A list of changes. Within each array, a later element replaces an earlier one for the same
 * key, chunk or intent. */
typedef struct {
  GPtrArray *records; /* Array of QfsRecord. */
  GArray *chunks;     /* Array of QfsLocatedChunk. The data is already in the chunk file. */
  GPtrArray *intents; /* Array of QfsIntent. An intent without records stands for a removal. */
} QfsChanges;

QfsChanges *qfs_changes_new(void);
void qfs_changes_free(QfsChanges *changes); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsChanges, qfs_changes_free)
void qfs_changes_clear(QfsChanges *changes);
/* Returns the total number of records, chunks and intents. */
guint qfs_changes_count(const QfsChanges *changes);

G_END_DECLS
