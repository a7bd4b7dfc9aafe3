/* disposal.h - deletes the data that one key under ETCD_GARBAGE refers to, and then the key
 * itself.
 *
 * Every step is safe to repeat, on any host and concurrently. An object or an unlinked file can
 * come back into use, so the transactions that delete one check that its garbage key is
 * unchanged and that neither a pin nor the trash protects it.
 *
 * Errors: a failed request leaves the garbage key in place for a later collection round.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/gc/guard.h"
#include "cluster/etcd/session/commit.h"

typedef struct EtcdDisposal EtcdDisposal;

/* Returns TRUE if the item that the garbage list names under `key` is still in use, because a
 * host has pinned it or because it is a live session. The answer comes from this host's copy of
 * the etcd keys. */
gboolean etcd_garbage_is_used(const EtcdMirror *mirror, const char *key);

/* Starts deleting the item that the garbage list names under `key`. `revision` is the
 * mod_revision of that key. *blobs is incremented for each deleted blob. The deletion is abandoned if
 * `guard` fails. Free the result with etcd_disposal_free.
 * With `is_urgent`, blobs that a full etcd cannot list as garbage are deleted at once. */
EtcdDisposal *etcd_disposal_new(EtcdCommits *commits, EtcdGuard guard, const char *key,
                                gint64 revision, gboolean is_urgent, guint64 *blobs);
/* Advances the deletion of one item of garbage. Returns TRUE when the deletion has finished, or
 * has been abandoned until a later collection round. */
gboolean etcd_disposal_step(EtcdDisposal *disposal);
/* Returns TRUE if the deletion was abandoned because a request to the object store failed or was
 * not permitted. */
gboolean etcd_disposal_bucket_failed(const EtcdDisposal *disposal);
void etcd_disposal_free(gpointer disposal);
/* Returns TRUE if blobs of an ended session were listed as garbage, which later rounds must delete. */
gboolean etcd_disposal_has_made_garbage(const EtcdDisposal *disposal);
