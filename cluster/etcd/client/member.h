/* member.h - the connection to one endpoint, and what probes tell of the member behind it.
 *
 * A new connection first reads the store's "format" key. That shows whether the member still has
 * this store, with all changes that this host has seen. Later probes ask for the member's status.
 * Times are counted in ticks: a pause of this process must not look like silence of the member.
 */
#pragma once

#include "cluster/engine.h"
#include "cluster/etcd/client/http.h"
#include "cluster/etcd/client/login.h"

#define ETCD_FORMAT_KEY "format"

/* What all members share. */
typedef struct {
  const QfsEngineConfig *config;
  char *prefix; /* ends with "/" */
  char *password;
  Http *http;
  guint64 cluster_id; /* 0: no member has answered yet */
  GBytes *format;     /* NULL: the store is not open yet */
  gint64 revision;    /* the highest that this host has seen */
  void (*on_probed)(gboolean is_up, gpointer user_data);
  gpointer user_data;
} MemberShared;

typedef enum {
  MEMBER_NEW,      /* its first probe is under way */
  MEMBER_UP,       /* it has a leader */
  MEMBER_DOWN,     /* it cannot be reached, or has no leader */
  MEMBER_DENIES,   /* it rejects the login, or the user has no right to the prefix */
  MEMBER_SUSPECT,  /* it seems to have another store, or an older one: ask again */
  MEMBER_STRANGER, /* that was so twice */
} MemberState;

/* What is asked now and then, beside the probes. */
typedef struct {
  LoginCall *call; /* NULL: none is under way */
  gint64 due_us;
} MemberQuestion;

/* Other files only read it. */
typedef struct {
  MemberShared *shared;
  const char *endpoint;
  Dialer *dialer;
  GrpcChannel *channel;
  Login *login;

  MemberState state;
  char *fault;           /* unless MEMBER_UP */
  gboolean is_verified;  /* this connection has shown the store */
  gboolean hides_status; /* some versions tell it only to root: /metrics stands in */

  LoginCall *probe;
  gint64 probed_us, probed_revision; /* when the last probe was sent */
  guint64 received;
  guint silent_ms; /* a probe is under way, and no byte has come for so long */
  guint overtaken; /* probes that other members have answered in that time */
  HttpTransfer *metrics;
  gint64 metrics_due_us;
  MemberQuestion listing, alarms;

  guint64 term, answer_us;
  gboolean is_leader, is_full;
  char *version;
  guint voters; /* members of its cluster, without learners; 0: not known */
  guint64 db_bytes, db_used_bytes, quota_bytes;
} Member;

/* Begins to connect. Both arguments are borrowed. */
Member *member_new(MemberShared *shared, const char *endpoint, GError **error);
void member_free(Member *member);
/* `hurry`: something seems wrong with the cluster, so probe often. */
void member_tick(Member *member, guint tick_ms, gboolean hurry);
/* It has denied a request. The next probe finds out whether the store can still be read. */
void member_doubt_rights(Member *member);
/* A write has found etcd full, or not. If that is news, the next probe checks it. */
void member_note_space(Member *member, gboolean is_full);
/* Another member has answered a probe. */
void member_overtake(Member *member);
/* Why requests should not go to it; NULL: they may. */
const char *member_fault(const Member *member);
