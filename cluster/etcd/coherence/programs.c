/* programs.c - announces this host's running programs in etcd, and finds those of other hosts. */
#include "cluster/etcd/coherence/programs.h"

/* Pause before the next attempt to change an announcement in a full etcd. */
#define FULL_PAUSE_US (G_USEC_PER_SEC / 4)

typedef struct {
  guint64 number;
  int count;
  EtcdCommit *commit; /* The in-flight commit that writes or deletes the announcement, or NULL. */
  /* The session in which the mirror has shown the announcement, or 0. */
  guint64 announced_in;
} File;

static void file_free(gpointer data) {
  File *file = data;
  g_clear_pointer(&file->commit, etcd_commit_free);
  g_free(file);
}

void etcd_programs_init(EtcdPrograms *programs, EtcdCommits *commits) {
  *programs = (EtcdPrograms){.commits = commits};
  programs->files = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, file_free);
}

void etcd_programs_clear(EtcdPrograms *programs) {
  g_hash_table_unref(programs->files);
}

/* ---- This host's programs ---- */

static gboolean is_announced(const EtcdSession *session, const File *file) {
  return file->announced_in != 0 && file->announced_in == session->id;
}

/* Announces a file in etcd if this host runs it, and deletes the announcement if not. Returns TRUE
 * if the file needs no entry in `files` any more. */
static gboolean step_file(gpointer number, gpointer value, gpointer data) {
  EtcdPrograms *programs = data;
  File *file = value;
  EtcdSession *session = programs->commits->session;
  const gboolean runs = file->count > 0;
  QfsStatus status = QFS_OK;
  if ((runs && is_announced(session, file)) ||
      (file->commit != NULL && !etcd_commit_await(file->commit, &status)))
    return FALSE;
  g_clear_pointer(&file->commit, etcd_commit_free);
  const gint64 now_us = etcd_now_us(session->mirror->io);
  if (status == QFS_NO_SPACE)
    programs->full_us = now_us;
  const EtcdKey table = etcd_table(ETCD_PROGRAMS, file->number);
  const EtcdKey key = etcd_session_key(session, table.text);
  const gboolean has_key = etcd_mirror_find(session->mirror, key.text) != NULL;
  file->announced_in = runs && has_key ? session->id : 0;
  if (has_key == runs)
    return !runs;
  if (!etcd_session_may_write(session) ||
      (programs->full_us != 0 && now_us < programs->full_us + FULL_PAUSE_US))
    return FALSE;
  EtcdTxn *txn = etcd_txn_new();
  if (runs)
    etcd_session_put(session, txn->then, table.text, qfs_bytes_none());
  else
    etcd_delete(txn->then, key.text, NULL);
  file->commit = etcd_commit_send(programs->commits, txn, NULL);
  return FALSE;
}

void etcd_programs_step(EtcdPrograms *programs) {
  g_hash_table_foreach_remove(programs->files, step_file, programs);
}

void etcd_programs_count(EtcdPrograms *programs, guint64 number, int delta) {
  File *file = g_hash_table_lookup(programs->files, &number);
  if (file == NULL) {
    file = g_new(File, 1);
    *file = (File){.number = number};
    g_hash_table_insert(programs->files, &file->number, file);
  }
  file->count += delta;
  if (step_file(NULL, file, programs))
    g_hash_table_remove(programs->files, &number);
}

gboolean etcd_programs_is_announced(const EtcdPrograms *programs, guint64 number) {
  const EtcdSession *session = programs->commits->session;
  const File *file = g_hash_table_lookup(programs->files, &number);
  return file != NULL && is_announced(session, file) &&
         etcd_now_us(session->mirror->io) < session->valid_until_us;
}

/* ---- The programs of other hosts ---- */

gboolean etcd_programs_runs_elsewhere(const EtcdPrograms *programs, guint64 number) {
  const EtcdSession *session = programs->commits->session;
  const EtcdKey table = etcd_table(ETCD_PROGRAMS, number);
  ETCD_FOR_EACH (slot, session->mirror, table.text)
    if (etcd_session_of(slot->key) != session->id)
      return TRUE;
  return FALSE;
}

void etcd_programs_guard(const EtcdPrograms *programs, guint64 number, EtcdTxn *txn) {
  const EtcdKey table = etcd_table(ETCD_PROGRAMS, number);
  etcd_if_revision(txn, ETCD_REVISION_BELOW, table.text, etcd_end_of(table.text).text,
                   programs->commits->session->mirror->applied + 1);
}
