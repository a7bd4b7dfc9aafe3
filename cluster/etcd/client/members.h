/* members.h - all endpoints, and the choice of the one that requests go to.
 *
 * A member is usable if it answers, has a leader, and is in the highest Raft term of those that do.
 * The leader is preferred: that saves a hop.
 */
#pragma once

#include "cluster/etcd/client/member.h"

typedef struct {
  MemberShared shared;
  GPtrArray *all; /* Member */
  Member *chosen; /* the last choice, which may be unusable by now; NULL: none yet */
  guint64 term;
  gint64 answered_us; /* when a member with a leader answered last */
  guint64 failovers;
  char *loss; /* why the store is gone for good; NULL: it is not */
} Members;

/* Begins to connect. The arguments are borrowed. */
Members *members_new(const QfsEngineConfig *config, Http *http, GError **error);
void members_free(Members *members);
/* `hurry`: a request is late. */
void members_tick(Members *members, guint tick_ms, gboolean hurry);

/* The member for the next request; NULL: none is usable. */
Member *members_choose(Members *members);
guint members_count(const Members *members, MemberState state);
/* One line with the fault of each member that has one. Newly allocated. */
char *members_explain(const Members *members);
/* Does etcd use more than half of its quota? */
gboolean members_are_tight(const Members *members);
/* Fills in the members, the database, `failovers` and `warning`. Clears `quorum` if it is lost. */
void members_status(const Members *members, QfsEngineStatus *status);
