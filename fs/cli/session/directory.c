/* directory.c - keeps the store of a session open, and finds DIR for each request.
 *
 * The store stays open between requests that follow each other closely. The daemon resolves DIR for each, so the
 * session checks only the mount table and the way to the mount point, and the rest after a failure.
 */
#include "fs/cli/client/key.h"
#include "fs/cli/common/error.h"
#include "fs/cli/session/session_private.h"

#include <poll.h>

/* An open store misses new mounts of other namespaces inside it, so it is opened again this often. */
#define OPEN_US G_USEC_PER_SEC

void session_close_store(gpointer session) {
  g_clear_pointer(&((Session *)session)->top, cli_path_free);
}

static gboolean may_have_new_mounts(const Session *session) {
  return poll(&(struct pollfd){session->mounts, POLLPRI, 0}, 1, 0) != 0 ||
         g_get_monotonic_time() - session->opened_us > OPEN_US;
}

static CliPath *open_store(Session *session, CliPathFlags flags, GError **error) {
  session->opened_us = g_get_monotonic_time();
  CliPath *top = cli_path_find(session->path, flags, error);
  if (top != NULL)
    cli_rpc_keep(top->store);
  return top;
}

/* Resolves DIR again, in the open store if there is one. */
static gboolean resolve_top(Session *session, CliPathFlags flags, GError **error) {
  g_autoptr(CliPath) last = g_steal_pointer(&session->top);
  g_autoptr(CliPath) top = last != NULL ? cli_path_find_in(last->store, session->path, flags, error)
                                        : open_store(session, flags, error);
  if (top == NULL)
    return FALSE;
  if (last != NULL)
    top->store = g_steal_pointer(&last->store);
  if (!cli_key_check(top->store, top, session->path, CLI_USE_CHANGE_BELOW, error))
    return FALSE;
  session->top = g_steal_pointer(&top);
  return TRUE;
}

CliPath *session_find_top(Session *session, CliPathFlags flags, gboolean may_assume) {
  if (may_have_new_mounts(session))
    session_close_store(session);
  const CliPath *last = session->top;
  session->is_assumed = may_assume && last != NULL && cli_path_has_same_store(last, session->path);
  if (session->is_assumed || (last != NULL && cli_path_is_current(last, session->path)))
    return session->top;
  g_autoptr(GError) error = NULL;
  if (!resolve_top(session, flags | CLI_PATH_FOLLOW, &error))
    cli_report(error);
  return session->top;
}

gboolean session_has_assumed_wrongly(const Session *session) {
  return session->is_assumed && session->top != NULL &&
         !cli_path_is_current(session->top, session->path);
}
