/* locks.c - publishes this host's file locks in etcd, and detects conflicting and lost locks. */
#include "cluster/etcd/coherence/locks.h"
#include "cluster/etcd/coherence/lock_list.h"
#include "storage/broken.h"

typedef struct {
  guint64 number;
  GArray *held;       /* This host's locks on the file (lock_list.h). */
  gboolean is_taking; /* A request has a commit in flight that acquires a lock on the file. */
  EtcdCommit *commit; /* The in-flight commit that publishes the held locks, or NULL. */
  /* Link in the queue of files with unpublished lock changes. Its data is NULL while the file is
   * not queued. */
  GList link;
} File;

static void file_free(gpointer data) {
  File *file = data;
  g_clear_pointer(&file->commit, etcd_commit_free);
  g_array_unref(file->held);
  g_free(file);
}

void etcd_locks_init(EtcdLocks *locks, EtcdCommits *commits) {
  *locks = (EtcdLocks){.commits = commits};
  locks->files = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, file_free);
  locks->lost = g_hash_table_new(g_int64_hash, g_int64_equal);
  g_mutex_init(&locks->lock);
}

void etcd_locks_clear(EtcdLocks *locks) {
  g_hash_table_unref(locks->lost);
  g_hash_table_unref(locks->files);
  g_mutex_clear(&locks->lock);
}

static File *file_of(const EtcdLocks *locks, guint64 number) {
  return g_hash_table_lookup(locks->files, &number);
}

static const EtcdSlot *published(const EtcdLocks *locks, const File *file) {
  const EtcdSession *session = locks->commits->session;
  const EtcdKey table = etcd_table(ETCD_LOCKS, file->number);
  return etcd_mirror_find(session->mirror, etcd_session_key(session, table.text).text);
}

/* ---- Conflicts and lost locks ---- */

static gboolean find_conflict(const GArray *list, const QfsLock *wanted, gboolean is_local,
                              QfsLock *out) {
  const QfsLock *found = etcd_lock_list_conflict(list, wanted, is_local);
  if (found != NULL)
    *out = *found;
  return found != NULL;
}

static gboolean find_foreign_conflict(const EtcdLocks *locks, guint64 number, const QfsLock *wanted,
                                      QfsLock *out) {
  const EtcdSession *session = locks->commits->session;
  const EtcdKey table = etcd_table(ETCD_LOCKS, number);
  ETCD_FOR_EACH (slot, session->mirror, table.text) {
    g_autoptr(GArray) list = etcd_lock_list_decode(slot->value);
    if (etcd_session_of(slot->key) != session->id && find_conflict(list, wanted, FALSE, out))
      return TRUE;
  }
  return FALSE;
}

gboolean etcd_locks_conflict(EtcdLocks *locks, guint64 number, const QfsLock *wanted,
                             QfsLock *out) {
  const File *file = file_of(locks, number);
  return (file != NULL && find_conflict(file->held, wanted, TRUE, out)) ||
         find_foreign_conflict(locks, number, wanted, out);
}

gboolean etcd_locks_is_lost(EtcdLocks *locks, guint64 number) {
  g_mutex_lock(&locks->lock);
  const gboolean is_lost = g_hash_table_contains(locks->lost, &number);
  g_mutex_unlock(&locks->lock);
  return is_lost;
}

guint etcd_locks_count_lost(EtcdLocks *locks) {
  /* No mutex is needed, because only the calling thread modifies the set of lost locks. */
  return g_hash_table_size(locks->lost);
}

static void lose(EtcdLocks *locks, File *file) {
  g_mutex_lock(&locks->lock);
  const gboolean is_new = g_hash_table_add(locks->lost, &file->number);
  g_mutex_unlock(&locks->lock);
  if (is_new)
    g_message("process %u lost its file lock on inode %" G_GUINT64_FORMAT
              "; writes from this host fail until the process releases the lock",
              g_array_index(file->held, QfsLock, 0).pid, file->number);
}

static void lose_if_taken(EtcdLocks *locks, File *file) {
  QfsLock other;
  for (guint i = 0; file != NULL && i < file->held->len && !BROKEN(etcd_lost_lock_kept); i++)
    if (find_foreign_conflict(locks, file->number, &g_array_index(file->held, QfsLock, i), &other))
      lose(locks, file);
}

static void lose_if_unpublished(gpointer number, gpointer value, gpointer locks) {
  File *file = value;
  if (file->held->len > 0 && published(locks, file) == NULL && !BROKEN(etcd_lock_kept_over_gap))
    lose(locks, file);
  lose_if_taken(locks, file);
}

void etcd_locks_follow(EtcdLocks *locks, const GArray *events) {
  if (events == NULL)
    g_hash_table_foreach(locks->files, lose_if_unpublished, locks);
  for (guint i = 0; events != NULL && i < events->len; i++) {
    const char *key = g_array_index(events, EtcdRow, i).key;
    if (g_str_has_prefix(key, ETCD_LOCKS))
      lose_if_taken(locks, file_of(locks, etcd_key_number(ETCD_LOCKS, key, 0)));
  }
}

/* ---- Publishing locks in etcd ---- */

/* Commits `value` as this host's encoded locks on a file, and takes ownership of it. A NULL
 * value deletes the published locks. */
static EtcdCommit *publish(EtcdLocks *locks, guint64 number, GBytes *value) {
  const EtcdSession *session = locks->commits->session;
  const EtcdKey table = etcd_table(ETCD_LOCKS, number);
  EtcdTxn *txn = etcd_txn_new();
  if (value != NULL && !BROKEN(etcd_lock_not_compared))
    etcd_if_revision(txn, ETCD_REVISION_BELOW, table.text, etcd_end_of(table.text).text,
                     session->mirror->applied + 1);
  if (value != NULL)
    etcd_session_put(session, txn->then, table.text, value);
  else
    etcd_delete(txn->then, etcd_session_key(session, table.text).text, NULL);
  return etcd_commit_send(locks->commits, txn, NULL);
}

static void mark_unpublished(gpointer number, gpointer value, gpointer locks) {
  File *file = value;
  if (file->link.data != NULL)
    return;
  file->link.data = file;
  g_queue_push_tail_link(&((EtcdLocks *)locks)->unpublished, &file->link);
}

static void publish_changes(EtcdLocks *locks, File *file) {
  EtcdSession *session = locks->commits->session;
  QfsStatus status = QFS_OK;
  if (file->is_taking || (file->commit != NULL && !etcd_commit_await(file->commit, &status)))
    return;
  g_clear_pointer(&file->commit, etcd_commit_free);
  if (status == QFS_NO_SPACE)
    /* When etcd is full, ending the session is the only way to release a lock. */
    etcd_session_end(session);
  const gboolean has_locks = file->held->len > 0 && !etcd_locks_is_lost(locks, file->number);
  g_autoptr(GBytes) value = has_locks ? etcd_lock_list_encode(file->held) : NULL;
  const EtcdSlot *slot = published(locks, file);
  if (has_locks ? slot != NULL && g_bytes_equal(slot->value, value) : slot == NULL) {
    g_queue_unlink(&locks->unpublished, &file->link);
    file->link.data = NULL;
    if (file->held->len == 0)
      g_hash_table_remove(locks->files, &file->number);
  } else if (etcd_session_may_write(session)) {
    file->commit = publish(locks, file->number, g_steal_pointer(&value));
  }
}

void etcd_locks_step(EtcdLocks *locks) {
  if (locks->session_id != locks->commits->session->id)
    g_hash_table_foreach(locks->files, mark_unpublished, locks);
  locks->session_id = locks->commits->session->id;
  for (GList *link = locks->unpublished.head, *next; link != NULL; link = next) {
    next = link->next;
    publish_changes(locks, link->data);
  }
}

gboolean etcd_locks_are_published(const EtcdLocks *locks) {
  for (const GList *link = locks->unpublished.head; link != NULL; link = link->next) {
    const File *file = link->data;
    if (file->held->len > 0 && published(locks, file) == NULL)
      return FALSE;
  }
  return TRUE;
}

/* ---- Acquiring and releasing locks ---- */

gboolean etcd_locks_releases_are_published(EtcdLocks *locks, guint64 number) {
  const File *file = file_of(locks, number);
  return file == NULL || file->link.data == NULL;
}

gboolean etcd_locks_may_take(EtcdLocks *locks, guint64 number) {
  const File *file = file_of(locks, number);
  return file == NULL || (file->link.data == NULL && !file->is_taking);
}

EtcdCommit *etcd_locks_begin_taking(EtcdLocks *locks, guint64 number, const QfsLock *wanted) {
  File *file = file_of(locks, number);
  if (file == NULL) {
    file = g_new(File, 1);
    *file = (File){.number = number, .held = etcd_lock_list_new()};
    g_hash_table_insert(locks->files, &file->number, file);
  }
  g_autoptr(GArray) list = g_array_copy(file->held);
  etcd_lock_list_set(list, wanted);
  file->is_taking = TRUE;
  return publish(locks, number, etcd_lock_list_encode(list));
}

void etcd_locks_end_taking(EtcdLocks *locks, guint64 number, const QfsLock *granted) {
  File *file = file_of(locks, number);
  file->is_taking = FALSE;
  if (granted != NULL)
    etcd_lock_list_set(file->held, granted);
  mark_unpublished(NULL, file, locks);
  publish_changes(locks, file);
}

gboolean etcd_locks_release(EtcdLocks *locks, guint64 number, const QfsLock *range) {
  File *file = file_of(locks, number);
  QfsLock none = *range;
  none.mode = QFS_LOCK_NONE;
  if (file == NULL || !etcd_lock_list_set(file->held, &none))
    return FALSE;
  g_mutex_lock(&locks->lock);
  if (file->held->len == 0)
    g_hash_table_remove(locks->lost, &number);
  g_mutex_unlock(&locks->lock);
  mark_unpublished(NULL, file, locks);
  publish_changes(locks, file);
  return TRUE;
}
