/* differences.c - serves QFS_SNAPSHOTS_CHANGES, which finds the names that differ between two revisions.
 *
 * It lists all entries of the store at both revisions, page by page, and compares the revisions that last
 * wrote them. The time is therefore proportional to the size of the store. These reads bypass the mirror.
 *
 * The caller finds the path of an unreported directory in the current state. A third listing therefore
 * adds the directories that have changed since the later revision.
 */
#include "cluster/etcd/requests/call.h"
#include "storage/record/hash.h"

#include <string.h>

#define PAGE_ROWS 1000

enum { EARLIER, LATER, CURRENT, LISTINGS };

typedef struct {
  EtcdCall call;
  EtcdFuture *page;
  gint64 revisions[LISTINGS];
  guint listings; /* CURRENT is left out if it equals LATER. */
  EtcdKey from;   /* The first key of the next page. */
  /* The keys of the hard-linked files that have changed. They sort before all names. */
  GHashTable *linked;
  GByteArray *report; /* NULL until the revisions are known. */
} Differences;

static EtcdTxn *ask_page(const Differences *d) {
  EtcdTxn *txn = etcd_txn_new();
  for (guint i = 0; i < d->listings; i++) {
    EtcdOp *get = etcd_get(txn->then, d->from.text, etcd_end_of(ETCD_ENTRIES).text);
    get->limit = PAGE_ROWS;
    get->revision = d->revisions[i];
    get->keys_only = i != LATER;
  }
  return txn;
}

static gboolean is_same_write(const EtcdRow *a, const EtcdRow *b) {
  return a != NULL && b != NULL ? a->revision == b->revision : a == b;
}

/* `rows` has the key's row in each listing, or NULL. */
static gboolean must_report(const Differences *d, const char *key, const EtcdRow *const *rows) {
  if (!is_same_write(rows[EARLIER], rows[LATER]))
    return TRUE;
  const gboolean changed_since =
      d->listings > CURRENT && !is_same_write(rows[LATER], rows[CURRENT]);
  if (rows[LATER] == NULL || (!changed_since && g_hash_table_size(d->linked) == 0))
    return FALSE;
  g_autoptr(QfsRecord) entry = etcd_record_decode(key, rows[LATER]->value, NULL, 0, NULL);
  g_autofree char *target = qfs_record_is_link(entry) ? qfs_record_link_target(entry) : NULL;
  /* The caller learns of a corrupt entry when it reads that name. */
  return entry == NULL || (changed_since && entry->kind == QFS_KIND_DIRECTORY) ||
         (target != NULL && g_hash_table_contains(d->linked, target));
}

static void compare_rows(Differences *d, const char *key, const EtcdRow *const *rows) {
  if (!must_report(d, key, rows))
    return;
  if (qfs_key_is_in(key, QFS_LINK_DIR))
    g_hash_table_add(d->linked, g_strdup(key));
  else if (*key != '/') /* Other internal keys have no name. */
    g_byte_array_append(d->report, (const guint8 *)key, (guint)strlen(key) + 1);
}

/* Merges the listings until a full page is used up. Returns TRUE if they have ended instead. */
static gboolean merge_page(Differences *d, const EtcdReply *reply) {
  guint next[LISTINGS] = {0};
  for (;;) {
    const EtcdRow *rows[LISTINGS] = {NULL};
    const char *first = NULL;
    for (guint i = 0; i < d->listings; i++) {
      if (next[i] == PAGE_ROWS)
        return FALSE;
      rows[i] = etcd_row(reply, i, next[i]);
      if (rows[i] != NULL && (first == NULL || strcmp(rows[i]->key, first) < 0))
        first = rows[i]->key;
    }
    if (first == NULL)
      return TRUE;
    for (guint i = 0; i < d->listings; i++) {
      if (rows[i] != NULL && strcmp(rows[i]->key, first) == 0)
        next[i]++;
      else
        rows[i] = NULL;
    }
    compare_rows(d, etcd_key_file(first), rows);
    d->from = etcd_after(first);
  }
}

/* Returns FALSE if the call must wait or has failed. */
static gboolean begin(Differences *d) {
  EtcdHost *host = d->call.host;
  const QfsSnapshotsRequest *wanted = &d->call.request->snapshots;
  if (!etcd_mirror_confirm(&host->mirror, d->call.since_us))
    return FALSE;
  const gint64 newest = MAX(host->io.revision, host->mirror.applied);
  if (wanted->id == 0 || MAX(wanted->id, wanted->until) > (guint64)newest) {
    etcd_call_answer(&d->call, QFS_INVALID);
    return FALSE;
  }
  d->revisions[EARLIER] = (gint64)wanted->id;
  d->revisions[LATER] = wanted->until != 0 ? (gint64)wanted->until : newest;
  d->revisions[CURRENT] = newest;
  d->listings = d->revisions[LATER] < newest ? LISTINGS : CURRENT;
  d->from = etcd_join(ETCD_ENTRIES, "");
  d->linked = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  d->report = g_byte_array_new();
  return TRUE;
}

static void step(EtcdCall *call) {
  Differences *d = (Differences *)call;
  if (d->report == NULL && !begin(d))
    return;
  while (call->request != NULL) {
    if (d->page == NULL)
      d->page = etcd_mirror_ask(&call->host->mirror, ask_page(d));
    const EtcdReply *reply = etcd_past_await(call, &d->page, d->revisions[CURRENT]);
    if (reply == NULL)
      return;
    const gboolean has_ended = reply->outcome == ETCD_OK && merge_page(d, reply);
    if (reply->outcome != ETCD_OK) {
      etcd_call_answer(call, QFS_STALE);
    } else if (has_ended || call->request->snapshots.is_quick) {
      call->request->snapshots.is_incomplete = !has_ended;
      call->request->snapshots.report = g_byte_array_free_to_bytes(g_steal_pointer(&d->report));
      etcd_call_answer(call, QFS_OK);
    } else {
      etcd_call_progress(call);
    }
    etcd_drop(&d->page);
  }
}

static void clear(EtcdCall *call) {
  Differences *d = (Differences *)call;
  etcd_drop(&d->page);
  g_clear_pointer(&d->linked, g_hash_table_unref);
  g_clear_pointer(&d->report, g_byte_array_unref);
}

const EtcdCallKind etcd_call_differences = {sizeof(Differences), step, clear};
