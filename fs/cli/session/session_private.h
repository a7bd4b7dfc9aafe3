/* session_private.h - the parts of `quorumfs session`, which answers each line of JSON with one line.
 *
 * A request runs the code of `get --json` or `txn`. Their results and errors are not printed, but collected in
 * cli_run.reply.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include "fs/cli/client/path.h"
#include "fs/cli/input/entry.h"

typedef struct {
  const char *path; /* DIR, as an absolute path. */
  CliJsonStream *input;

  /* Private to directory.c. */
  int mounts;   /* The mount table, for which poll(2) reports each change once. */
  CliPath *top; /* What DIR was for the last request, or NULL while the store is closed. */
  gint64 opened_us;
  gboolean is_assumed; /* `top` may be out of date below the mount point. */

  /* Private to join.c: this many of the next requests have failed to run together. */
  guint alone;
} Session;

/* ---- directory.c ---- */

/* Returns DIR, borrowed until the next call, or NULL after an error. With `may_assume`, only the way to the mount
 * point is checked, and the daemon must find out whether DIR was replaced. */
CliPath *session_find_top(Session *session, CliPathFlags flags, gboolean may_assume);
/* Returns TRUE if the last result of session_find_top was an assumption that has turned out wrong. */
gboolean session_has_assumed_wrongly(const Session *session);
/* Takes a Session. */
void session_close_store(gpointer session);

/* ---- request.c ---- */

/* Returns FALSE after an error if `request` is neither a get nor a transaction. */
gboolean session_check_request(const Session *session, json_t *request);
gboolean session_is_get(const json_t *request);
gboolean session_is_recursive(const json_t *request);
/* Adds the borrowed keys of a get. Returns FALSE after an error. */
gboolean session_add_keys(const Session *session, const json_t *request, GPtrArray *keys);
/* Adds the entries of a transaction, which `admit` checks as in a CliReading. Returns FALSE after an error. */
gboolean session_add_entries(const Session *session, const json_t *request,
                             gboolean (*admit)(const GPtrArray *entries), GPtrArray *entries,
                             int *out_top_mode);
/* Puts a line for each key into `lines`. Returns the exit status of `get`. */
int session_get(Session *session, const GPtrArray *keys, QfsScanOptions options, GString *lines);
/* Runs one request, and puts the entries of a get into `lines`. Returns the exit status of its command. */
int session_run(Session *session, json_t *request, GString *lines);
/* Discards the result and the errors that have been collected. */
void session_forget_result(void);

/* ---- reply.c ---- */

/* Appends the reply to `request`, which may be NULL, with the members of cli_run.reply. Unless `lines` is NULL, its
 * `len` bytes are the lines of a get, which become the entries. */
void session_append_reply(GString *out, const json_t *request, int status, const char *lines,
                          gsize len);

/* ---- join.c ---- */

/* Appends the replies to the next requests, and returns TRUE, if several wait that can run together. */
gboolean session_serve_joined(Session *session, GString *out);
