/* changes.h - what a transaction brings, as far as it may wait in front of SQLite
 * (write_buffer.h). */
#pragma once

#include "storage/files/chunk_file.h"

G_BEGIN_DECLS

/* Of each array later ones of a key, chunk or intent replace earlier ones. */
typedef struct {
  GPtrArray *records; /* QfsRecord */
  GArray *chunks;     /* QfsPlaced: their bytes are in blocks */
  GPtrArray *intents; /* QfsIntent; without records: it is removed */
} QfsChanges;

QfsChanges *qfs_changes_new(void);
void qfs_changes_free(QfsChanges *changes); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsChanges, qfs_changes_free)
void qfs_changes_clear(QfsChanges *changes);
guint qfs_changes_count(const QfsChanges *changes);

G_END_DECLS
