/* guard.h - runs a command, and stops it with all its descendants by a deadline.
 *
 * Any call to a mount can block, so the time is kept by a separate process, the guard, which never makes
 * one. It is the child of the calling process, the supervisor, and the parent of the command. If either
 * of the two is killed, the other one stops the command. The guard inherits all descriptors and closes
 * none of the mount, so the supervisor's locks last until the command has been stopped.
 *
 * To stop the command, the guard sends SIGTERM to all its descendants, and SIGKILL after a grace period
 * or at the deadline, whichever comes first. For descendants that outlive the command, the first of these
 * cases applies until the deadline:
 * - The supervisor has been asked to end by a signal. They get one SIGTERM, and are awaited. SIGHUP
 *   counts only if the command dies of it or ends within five seconds, because a server reloads at it.
 * - The command has succeeded. They are left running. If they hold the lock (lifeline.h), the guard detaches
 *   from the caller, and forks a new supervisor, so that the first one can exit.
 * - The command has exited otherwise. They get some time to finish, and are then stopped.
 * - A signal has killed the command. They are stopped at once.
 *
 * Threading: call lock_guard_start while the process has one thread, and lock_guard_wait from that
 * thread. Any thread may call the other functions, which do not block.
 */
#pragma once

#include <glib.h>

#define LOCK_NEVER G_MAXINT64 /* A deadline that does not pass. */

typedef struct LockGuard LockGuard;

/* Returns the time in milliseconds by the clock of the deadlines, which also runs during a suspend. */
gint64 lock_now_ms(void);

typedef struct {
  char **command;
  int locked_fd;
  gboolean passes_lock_on; /* The command inherits the lifeline. */
  gint64 deadline_ms, grace_ms;
  /* Runs in a detached supervisor, which exits when it returns. It has one thread, a copy of the memory
   * at lock_guard_start, and none of the caller's descriptors. It must use only this `guard`. */
  void (*supervise_detached)(LockGuard *guard, gpointer data);
  gpointer data;
} LockJob;

/* Starts the command, and blocks the signals that are passed on to it. The result is valid until the process
 * exits. On failure, returns NULL and sets errno. */
LockGuard *lock_guard_start(const LockJob *job);

/* Moves the deadline, unless the guard has begun to stop the command. */
void lock_guard_extend(LockGuard *guard, gint64 deadline_ms);

/* Has the command stopped now. `reason` must be a string literal. */
void lock_guard_stop(LockGuard *guard, const char *reason);

/* Passes signals on until the command and its descendants have ended or are left running, and then unblocks
 * them. Returns the reason why the command was stopped, or else returns NULL and stores its wait status. */
const char *lock_guard_wait(LockGuard *guard, int *out_status);

/* Returns TRUE, after lock_guard_wait, if a detached supervisor has taken the lock over. */
gboolean lock_guard_is_detached(const LockGuard *guard);

/* For a detached supervisor: waits until no other process than it and the guard holds the lock. If the
 * guard dies first, kills those processes. */
void lock_guard_await_holders(const LockGuard *guard);
