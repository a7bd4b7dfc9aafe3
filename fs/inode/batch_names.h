/* batch_names.h - makes the keys of a transaction change at one moment for open(2), although the
 * kernel forgets their names one by one. Only a store with one host needs this.
 *
 * Invariants
 * - Absent names: Before the commit, the kernel has forgotten that any of the names is absent, and
 *   until the end it is not allowed to remember that again.
 * - Commit: An OPEN of one of the names waits from the start of the commit until all replaced and
 *   deleted inodes are detached.
 * - Superseded inodes: An OPEN of such an inode fails with ESTALE, so that the kernel looks the name
 *   up again. It succeeds if it is that retry, whose lookup came after the start of the open(2).
 *
 * Threading: all functions require fs->lock.
 */
#pragma once

#include "fs/inode/call_and_handle.h"

/* An element of fs->batches. */
typedef struct {
  char **keys; /* The keys that the transaction checks or changes. */
  gboolean is_committing;
} QfsBatchNames;

/* Returns TRUE if a running transaction may change `key`, which may be NULL. */
static inline gboolean qfs_batches_have_locked(const QfsFs *fs, const char *key,
                                               gboolean only_committing) {
  for (const GSList *l = key != NULL ? fs->batches : NULL; l != NULL; l = l->next) {
    const QfsBatchNames *batch = l->data;
    if ((batch->is_committing || !only_committing) &&
        g_strv_contains((const char *const *)batch->keys, key))
      return TRUE;
  }
  return FALSE;
}

/* Notes that a LOOKUP has found the node ID `ino`, or nothing if that is 0. */
static inline void qfs_batches_note_lookup_locked(const QfsCall *call, fuse_ino_t ino) {
  gpointer thread = GINT_TO_POINTER(call->thread);
  if (g_hash_table_remove(call->fs->batch_retries, thread) && ino != 0)
    g_hash_table_insert(call->fs->batch_retries, thread, GSIZE_TO_POINTER(ino));
}

/* Returns TRUE if an OPEN must fail with ESTALE (the rule on superseded inodes). The retry of a
 * thread in another PID namespace cannot be recognized, so its opens never fail. */
static inline gboolean qfs_batches_refuse_open_locked(const QfsCall *call) {
  gpointer thread = GINT_TO_POINTER(call->thread), ino = GSIZE_TO_POINTER(call->inode->ino);
  return call->inode->is_superseded && call->thread != 0 &&
         g_hash_table_lookup(call->fs->batch_retries, thread) != ino;
}
