/* rpc_batch.h - the transactions of .quorumfs/rpc, whose protocol control.h describes.
 *
 * Threading: one call at a time may use a batch. A callback runs exactly once, on any thread, possibly
 * before the call returns, and may free the batch.
 */
#pragma once

#include "fs/control/key_request.h"

/* The largest size of the steps. */
#define CONTROL_BATCH_BYTES_MAX (QFS_BATCH_BYTES_MAX + QFS_BATCH_KEYS_MAX * CONTROL_LINE_BYTES_MAX)

typedef struct ControlBatch ControlBatch;

/* Parses the steps in `text`. `caller` must outlive the batch. On failure, returns NULL and sets
 * *out_errno. */
ControlBatch *control_batch_new(QfsControl *control, const QfsCaller *caller,
                                const GByteArray *text, gboolean is_dry_run, int *out_errno);
void control_batch_free(ControlBatch *batch); /* Accepts NULL. */
/* Returns about how much memory the batch keeps. */
gsize control_batch_bytes(const ControlBatch *batch);
/* Finds the keys of the steps. The functions below need that. */
void control_batch_find(ControlBatch *batch, void (*found)(gpointer), gpointer user_data);
/* Returns the newly allocated keys in ascending order, or NULL if the transaction is going to fail. */
char **control_batch_keys(const ControlBatch *batch);

/* Takes ownership of `answer`. `deadline_ms` is the earliest end of a time to live that was stored, or 0. */
typedef void (*ControlBatchDone)(char *answer, gint64 deadline_ms, gpointer user_data);
/* Executes the transaction. `is_interrupted` is as for control_submit. */
void control_batch_run(ControlBatch *batch, const gint *is_interrupted, ControlBatchDone done,
                       gpointer user_data);
