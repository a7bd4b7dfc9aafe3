/* etcd_verdict.c - computes the health verdict of a store in etcd. See etcd_verdict.h. */
#include "fs/control/status/etcd_verdict.h"

#include "fs/util/failure.h"

#define NEARLY_FULL_PERCENT 80

typedef struct {
  ControlHealth health;
  GString *summary;
  GStrvBuilder *remedies;
} Findings;

/* Adds a finding to the summary and lowers the store's health to `health` if that is worse.
 * `remedy` is the recommended action, or NULL. */
G_GNUC_PRINTF(4, 5)
static void note(Findings *found, ControlHealth health, const char *remedy, const char *format,
                 ...) {
  va_list arguments;
  va_start(arguments, format);
  g_string_append(found->summary, found->summary->len > 0 ? "; " : "");
  g_string_append_vprintf(found->summary, format, arguments);
  va_end(arguments);
  found->health = MAX(found->health, health);
  if (remedy != NULL)
    g_strv_builder_add(found->remedies, remedy);
}

static void judge_members(Findings *found, const QfsEngineStatus *status) {
  const QfsMultihostStatus *shared = status->multihost;
  const char *denial = NULL;
  guint silent = 0;
  gboolean has_leader = FALSE;
  for (guint i = 0; i < shared->members->len; i++) {
    const QfsMemberStatus *member = &g_array_index(shared->members, QfsMemberStatus, i);
    has_leader |= member->is_leader && member->fault == NULL;
    if (member->denies)
      denial = member->fault;
    if (member->fault == NULL || member->denies)
      continue;
    g_autofree char *remedy =
        g_strdup_printf(member->lacks_leader ? "let the member at %s, which runs, reach the others"
                                             : "start etcd at %s, or mend the network to it",
                        member->endpoint);
    g_strv_builder_add(found->remedies, remedy);
    silent++;
  }
  if (silent > 0)
    note(found, silent < shared->members->len ? CONTROL_DEGRADED : CONTROL_CANNOT_WRITE, NULL,
         "%u of %u etcd members do%s not serve", silent, shared->members->len,
         silent == 1 ? "es" : "");
  if (denial != NULL)
    note(found, status->quorum ? CONTROL_DEGRADED : CONTROL_CANNOT_WRITE,
         "give this host's user its right in etcd (security.md); after a change of the password, "
         "unmount and mount again",
         "etcd refuses this host: %s", denial);
  else if (!status->quorum && !shared->is_full && shared->lost_locks == 0)
    note(found, CONTROL_CANNOT_WRITE, NULL,
         has_leader ? "this host has no session, and asks for a new one"
                    : "this host reaches no leader");
}

static void judge_space(Findings *found, const QfsMultihostStatus *shared) {
  const guint percent =
      shared->quota_bytes > 0 ? (guint)(shared->db_bytes * 100 / shared->quota_bytes) : 0;
  g_autofree char *recipe = qfs_failure_space_commands(shared);
  if (shared->is_full)
    note(found, CONTROL_CANNOT_WRITE, recipe, "etcd has reached its quota");
  else if (percent >= NEARLY_FULL_PERCENT)
    note(found, CONTROL_DEGRADED, recipe, "etcd uses %u%% of its quota", percent);
  else
    return;
  g_strv_builder_add(found->remedies, "if etcd has users: run that as its user root");
  g_strv_builder_add(found->remedies, "if that frees too little: restart the members with a higher "
                                      "--quota-backend-bytes, and do it again");
}

static void judge_hosts(Findings *found, const QfsMultihostStatus *shared) {
  if (shared->lost_locks > 0)
    note(found, CONTROL_CANNOT_WRITE,
         "end or restart the programs that held them; .quorumfs/log names those that have noticed",
         "this host lost its locks on %u file%s", shared->lost_locks,
         shared->lost_locks == 1 ? "" : "s");
  for (guint i = 0; i < shared->hosts->len; i++) {
    const QfsHostStatus *host = &g_array_index(shared->hosts, QfsHostStatus, i);
    if (host->is_awaited)
      note(found, CONTROL_DEGRADED, NULL, "changes wait until %s answers or its lease ends",
           host->name);
  }
}

ControlVerdict *control_etcd_verdict_new(const QfsEngineStatus *status) {
  const QfsMultihostStatus *shared = status->multihost;
  g_autoptr(GStrvBuilder) remedies = g_strv_builder_new();
  Findings found = {CONTROL_HEALTHY, g_string_new(NULL), remedies};
  if (shared->is_lost)
    note(&found, CONTROL_CANNOT_WRITE, "unmount, and mount again",
         "etcd was wiped, or restored from a snapshot");
  else
    judge_members(&found, status);
  judge_space(&found, shared);
  judge_hosts(&found, shared);
  if (shared->bucket_fault != NULL)
    note(&found, CONTROL_CANNOT_WRITE,
         "mend the object store; the next request that it serves ends this message",
         "the object store fails, which has the long values");
  if (shared->found_corruption)
    note(&found, CONTROL_DEGRADED,
         "see that all hosts have the same chunks=; write the files anew that .quorumfs/log names",
         "pieces of long values were missing or damaged in the last hour");
  if (shared->lacks_bucket)
    note(&found, CONTROL_CANNOT_WRITE, "unmount, and mount with the chunks= of the other hosts",
         "long values are in an object store that this mount does not know");
  if (found.health == CONTROL_HEALTHY)
    note(&found, CONTROL_HEALTHY, NULL, "%u of %u etcd members serve; %u host%s the store mounted",
         shared->members->len, shared->members->len, shared->hosts->len,
         shared->hosts->len == 1 ? " has" : "s have");
  ControlVerdict *verdict = g_new(ControlVerdict, 1);
  *verdict = (ControlVerdict){found.health, g_string_free(found.summary, FALSE),
                              g_strv_builder_end(remedies)};
  return verdict;
}
