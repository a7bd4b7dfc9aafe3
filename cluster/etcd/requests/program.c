/* program.c - serves PROGRAM requests, and refuses writes to a program that runs on another host
 * (coherence/programs.h). */
#include "cluster/etcd/requests/call.h"

/* A host withdraws its announcement only after the program has exited, so an announcement may be
 * out of date. A write waits this long for it to disappear before the write is refused. */
#define EXIT_WAIT_US G_USEC_PER_SEC

static gboolean wait_or_refuse(EtcdCall *call, gint64 wait_us) {
  EtcdHost *host = call->host;
  const gint64 wait_until_us = call->since_us + wait_us;
  if (etcd_now_us(&host->io) < wait_until_us)
    etcd_call_progress(call);
  else if (etcd_mirror_confirm(&host->mirror, wait_until_us))
    etcd_call_answer(call, QFS_PROGRAM_RUNS);
  return FALSE;
}

static gboolean require_not_mapped(EtcdCall *call, guint64 number) {
  return !etcd_locks_is_mapped_elsewhere(&call->host->locks, number) ||
         wait_or_refuse(call, QFS_MAPPING_WAIT_US);
}

gboolean etcd_call_require_not_running(EtcdCall *call, guint64 number) {
  return etcd_programs_runs_elsewhere(&call->host->programs, number)
             ? wait_or_refuse(call, EXIT_WAIT_US)
             : require_not_mapped(call, number);
}

static void step(EtcdCall *call) {
  EtcdHost *host = call->host;
  const guint64 number = call->request->program.number;
  switch (call->request->program.action) {
  case QFS_PROGRAM_START:
    /* A host that may only read cannot protect its programs, but must be able to run them. */
    if (host->io.may_only_read || etcd_programs_is_announced(&host->programs, number))
      etcd_call_answer(call, QFS_OK);
    else if (MAX(host->programs.full_us, host->session.full_us) >= call->since_us)
      etcd_call_answer(call, QFS_NO_SPACE);
    break;
  case QFS_PROGRAM_END:
    etcd_call_answer(call, QFS_OK);
    break;
  case QFS_PROGRAM_TEST:
    if (etcd_mirror_confirm(&host->mirror, call->since_us) &&
        etcd_call_require_not_running(call, number))
      etcd_call_answer(call, QFS_OK);
    break;
  case QFS_PROGRAM_TEST_MAPPING:
    if (require_not_mapped(call, number))
      etcd_call_answer(call, QFS_OK);
    break;
  }
}

const EtcdCallKind etcd_call_program = {sizeof(EtcdCall), step, NULL};
