/* visibility.h - when a commit may be shown: after all hosts with a read lease have forgotten.
 *
 * Invariants
 *  V1. A commit is visible when all earlier ones are, and each host that had a read lease on one of
 *      its directories has acknowledged it, or has lost that lease. The host whose
 *      request made it need not acknowledge it (read_leases.h D3).
 *  V2. No answer and no event shows a commit before it is visible. That holds for readers as for
 *      the writer; else one host would show the new version, and then another one the old.
 *  V3. A host that has missed commits does not know their directories. It puts its guard, and each
 *      host with any read lease acknowledges that.
 *
 * Each host works this out from its own mirror. Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/coherence/notify.h"
#include "cluster/etcd/log/commit.h"

G_BEGIN_DECLS

typedef struct {
  EtcdSession *session;
  const EtcdAudience *audience;
  GQueue hidden; /* commits that are not visible yet, the oldest first */
} EtcdVisibility;

/* The session whose request made the commit; 0: none did, as of the collector's commits. */
guint64 etcd_requester_of(const EtcdHead *head);

void etcd_visibility_clear(EtcdVisibility *visibility);
/* The mirror has applied `events`, which put `head`. NULL: it has missed commits. */
void etcd_visibility_add(EtcdVisibility *visibility, GArray *events, const EtcdHead *head);
/* Tells the watcher of commits that have become visible. */
void etcd_visibility_step(EtcdVisibility *visibility);
/* Are all commits up to `revision`, which the mirror has applied, visible? */
gboolean etcd_is_visible(const EtcdVisibility *visibility, gint64 revision);
/* The session for which a commit has waited for over a second; 0: none. */
guint64 etcd_visibility_awaited(const EtcdVisibility *visibility);

G_END_DECLS
