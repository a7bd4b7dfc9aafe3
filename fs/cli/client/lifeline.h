/* lifeline.h - the descriptor by which a command and whatever it starts hold the lock.
 *
 * The locked descriptor itself would not do, because nothing tells its other holders that a copy was the
 * last one. The command therefore inherits one end of a socket pair, whose other end hangs up after the
 * last close. The locked descriptor waits in the queue of that socket, so the lock lasts as long as any
 * copy does, even if every process of `quorumfs lock` is killed.
 */
#pragma once

#include <glib.h>

typedef struct {
  int held, watched; /* Both are closed on exec. */
  guint64 held_ino;
} LockLifeline;

/* Makes no call to the mount. On failure, returns FALSE and sets errno. */
gboolean lock_lifeline_open(LockLifeline *out, int locked_fd);
/* Returns a copy of the locked descriptor, given a copy of `held`, or -1. It is closed on exec. */
int lock_lifeline_copy_locked_fd(int held);
/* Returns TRUE if every copy of `held` is closed within `timeout_ms`, which may be 0, or -1 for no limit. */
gboolean lock_lifeline_await_end(const LockLifeline *lifeline, int timeout_ms);
