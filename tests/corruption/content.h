/* content.h - the files of the corruption test: it writes them, keeps a model of them, and compares
 * a store with that model.
 *
 * The functions that change files take an engine, which may be NULL to change only the model. The
 * changes are the same in every run. The model is global and is never freed, because each case runs
 * in its own process. A failed request or a wrong answer ends the process through fail().
 *
 * Every 512 bytes of a large file begin with the placement hash of the file's chunks, in the
 * machine's byte order. A sector of a chunk file thus reveals its owner.
 */
#pragma once

#include "cluster/engine.h"

#define SECTOR_BYTES 512

/* Reports that the current case has failed, and ends its process. */
G_GNUC_NORETURN G_GNUC_PRINTF(1, 2) void fail(const char *format, ...);

/* Submits a request without a key or other inputs than `flags`, and requires that it succeeds. */
void request_simply(QfsEngine *engine, QfsRequestType type, guint flags);
/* The seconds after which wait_until fails. */
extern gint wait_timeout_s;
/* Waits until `condition` holds for the engine's status. `what` describes it in a failure. */
void wait_until(QfsEngine *engine, gboolean (*condition)(const QfsEngineStatus *status),
                const char *what);

/* The history of the store. Each step changes some files of the earlier steps. */
#define CONTENT_STEPS 3
void content_write_step(QfsEngine *engine, guint step);
/* Makes further changes that stay in the WAL and the redo log. Only some of them are durable. */
void content_write_recent(QfsEngine *engine);
/* Writes the last of those changes again, with the same result. */
void content_repeat_last_write(QfsEngine *engine);
/* Changes some random files, preferring those whose names occur in `damaged`. */
void content_write_randomly(QfsEngine *engine, GRand *rand, GBytes *damaged);

/* Reads and lists all files, and with `with_snapshots` all snapshots too. Returns NULL if they agree
 * with the model, and otherwise a newly allocated description of the first difference. */
char *content_compare(QfsEngine *engine, gboolean with_snapshots);
