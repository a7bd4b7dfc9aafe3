/* members.h - the set of etcd members, and the choice of the member that receives requests.
 *
 * A member is usable if it responds, has a leader, and is in the highest Raft term among such
 * members. The leader is preferred, because that saves a network hop.
 *
 * Threading: one thread makes all calls, and its main loop runs the callbacks.
 */
#pragma once

#include "cluster/etcd/client/member.h"
#include "cluster/etcd/protocol/env.h"

typedef struct {
  MemberShared shared;
  GPtrArray *all; /* One Member for each configured endpoint. */
  /* The etcd member that was last chosen to receive requests, or NULL before the first choice.
   * It may have become unusable since. */
  Member *chosen;
  guint64 term;
  gint64 answered_us; /* Time of the last response from a member that has a leader. */
  guint64 failovers;
  char *loss; /* Why the store is permanently lost, or NULL if it is not. */
} Members;

/* Starts connecting to all configured endpoints. The arguments are borrowed. Returns NULL and
 * sets `error` if the configuration is invalid. */
Members *members_new(const QfsEngineConfig *config, Http *http, Cipher *cipher, GError **error);
/* Closes all connections and frees the members. */
void members_free(Members *members);
/* Runs the timers of all etcd members. `is_urgent` means that a reply is overdue, so health probes
 * are sent more often. */
void members_tick(Members *members, guint tick_ms, gboolean is_urgent);

/* Returns the member that should receive the next request, or NULL if none is usable. */
Member *members_choose(Members *members);
/* Returns the number of members in the given state. */
guint members_count(const Members *members, MemberState state);
/* Returns a newly allocated line of text that lists the error of each failing member. */
char *members_explain(const Members *members);
/* Implements EtcdEnv.usage (env.h). Returns the database size, the quota and the NOSPACE alarm as
 * the chosen member last reported them. Returns zeros if no member is chosen or the store is
 * lost. */
EtcdUsage members_usage(Members *members, gint64 age_max_us);
/* Fills in the member list, the database sizes, `failovers` and `warning` in the status. Clears
 * `quorum` if the cluster is unavailable or the store is lost. */
void members_status(const Members *members, QfsEngineStatus *status);
