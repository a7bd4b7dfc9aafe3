/* disposal.h - removes what one key of ETCD_GARBAGE stands for, and at last that key.
 *
 * Each step may be repeated, by any host and by two at once. An object, and a file without a name,
 * can come back into use; so their removal compares that the key is unchanged and not pinned.
 *
 * Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/log/commit.h"

G_BEGIN_DECLS

typedef struct EtcdDisposal EtcdDisposal;

/* Does a host use it, as far as the mirror shows? */
gboolean etcd_garbage_is_used(const EtcdMirror *mirror, const char *key);

/* `revision` is that of the key. *pieces counts those that are deleted. */
EtcdDisposal *etcd_disposal_new(EtcdCommits *commits, const char *key, gint64 revision,
                                guint64 *pieces);
/* TRUE: it is done, or it is left for a later round. */
gboolean etcd_disposal_step(EtcdDisposal *disposal);
void etcd_disposal_free(gpointer disposal);

G_END_DECLS
