/* store_notes.h - a thread that saves the results of background jobs in the store's directory.
 *
 * A job ends in the timer's thread or in a node's thread. Neither may wait for the store's
 * directory, which can be on another disk than the nodes. A note that is lost in a crash only causes
 * a job to run again.
 *
 * Each function replaces any note of its kind that has not been written yet, so a hanging disk costs
 * no memory.
 *
 * Threading: any thread may save a note without blocking. Only the owner may free the object.
 */
#pragma once

#include "cluster/embedded/runtime/store.h"

typedef struct QfsStoreNotes QfsStoreNotes;

/* Starts the thread. `store` must outlive the result. */
QfsStoreNotes *qfs_store_notes_new(QfsStore *store);

/* These functions make the thread call qfs_store_note_scrub, qfs_store_note_collection and
 * qfs_store_note_unreadable_rows, respectively. The third takes a reference to `rows`, which must
 * not change afterwards. */
void qfs_store_notes_save_scrub(QfsStoreNotes *notes, gint64 at_ms);
void qfs_store_notes_save_collection(QfsStoreNotes *notes, gint64 at_ms);
void qfs_store_notes_save_unreadable_rows(QfsStoreNotes *notes, GArray *rows);

/* Writes the remaining notes and frees the object. Returns FALSE if the disk has not responded within
 * a few seconds. The thread then still uses the store, which must not be closed. */
gboolean qfs_store_notes_free(QfsStoreNotes *notes);
