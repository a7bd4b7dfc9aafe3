/* read_view.c - serves read views, which are revisions of etcd, and LIST with QFS_LIST_VALUES.
 *
 * Such a listing takes one request for the entries of all its directories, and a second one if some
 * of them keep their inline data in ETCD_TAILS. The entries tell how much of that data fits into a
 * page. Like those of past.c, which serves GET, these reads go to etcd unless the copy in memory shows
 * the view (view_copy.h).
 */
#include "cluster/etcd/requests/view_copy.h"

#include <string.h>

/* A store counts as busy for this long after a commit. */
#define BUSY_US G_USEC_PER_SEC

/* The head key takes one operation of a request. */
G_STATIC_ASSERT(1 + QFS_LIST_OTHERS_MAX + 1 <= ETCD_OPS_MAX);

/* ---- Opening and closing ---- */

/* Returns TRUE if commits are arriving. etcd is then up, and a view that it has confirmed is worth a
 * round trip, because no later commit can make the reader start again. */
static gboolean is_busy(const EtcdHost *host) {
  const EtcdSlot *head = etcd_mirror_find(&host->mirror, ETCD_HEAD);
  return head != NULL && host->stepped_us - head->seen_us < BUSY_US;
}

static void step_view(EtcdCall *call) {
  EtcdHost *host = call->host;
  QfsSnapshotsRequest *view = &call->request->snapshots;
  if (view->action == QFS_SNAPSHOTS_OPEN_VIEW) {
    const gint64 copied = etcd_view_copy_revision(host);
    const gboolean may_be_stale = view->is_quick && copied != 0 && !is_busy(host);
    if (may_be_stale ? !etcd_call_is_confirmed(call)
                     : !etcd_mirror_confirm(&host->mirror, call->since_us))
      return;
    view->id = (guint64)(copied != 0 ? copied : MAX(host->io.revision, host->mirror.applied));
    view->is_incomplete = host->mirror.confirmed_us < call->since_us;
  }
  etcd_call_answer(call, QFS_OK);
}

const EtcdCallKind etcd_call_read_view = {sizeof(EtcdCall), step_view, NULL};

/* ---- LIST ---- */

/* An entry that lacks its inline data. */
typedef struct {
  QfsRecord **entry;  /* Its place in a page. */
  const EtcdRow *row; /* Borrowed from the reply with the entries. */
  guint page;
} Gap;

typedef struct {
  EtcdCall call;
  EtcdViewCopy copied;
  EtcdFuture *entries, *tails;
  GArray *gaps; /* Gap, in the order of pages and names. NULL until the entries have arrived. */
} List;

static guint count_pages(const List *list) {
  const GPtrArray *others = list->call.request->list.others;
  return 1 + (others != NULL ? others->len : 0);
}

static QfsRequest *page_at(const List *list, guint i) {
  return i == 0 ? list->call.request : list->call.request->list.others->pdata[i - 1];
}

static gint64 revision_of(const List *list) {
  return (gint64)list->call.request->snapshot;
}

static EtcdTxn *ask_entries(const List *list) {
  EtcdTxn *txn = etcd_txn_new();
  for (guint i = 0; i < count_pages(list); i++) {
    const QfsRequest *page = page_at(list, i);
    const EtcdKey table = etcd_directory_table(ETCD_ENTRIES, page->key);
    const EtcdKey from =
        page->list.after != NULL ? etcd_after(etcd_join(table.text, page->list.after).text) : table;
    EtcdOp *get = etcd_get(txn->then, from.text, etcd_end_of(table.text).text);
    get->limit = page->list.limit + 1;
    get->revision = revision_of(list);
  }
  return txn;
}

static QfsRecord *decode(const List *list, const EtcdRow *row, GBytes *tail,
                         gboolean *out_is_whole) {
  QfsRecord *entry = etcd_record_decode(etcd_key_file(row->key), row->value, tail,
                                        revision_of(list), out_is_whole);
  if (entry != NULL)
    entry->birth = (guint64)row->revision;
  return entry;
}

/* Fills page `i` while *room lasts. Returns the key of a corrupt entry, or NULL. */
static const char *fill_page(List *list, const EtcdReply *reply, guint i, gssize *room) {
  QfsListRequest *page = &page_at(list, i)->list;
  const guint rows = ((const GArray *)reply->ranges->pdata[i])->len;
  /* The array never grows, so a Gap can point into it. */
  page->entries = g_ptr_array_new_full(rows, (GDestroyNotify)qfs_record_unref);
  for (guint k = 0; k < MIN(rows, page->limit) && *room > 0; k++) {
    const EtcdRow *row = etcd_row(reply, i, k);
    gboolean is_whole;
    QfsRecord *entry = decode(list, row, NULL, &is_whole);
    if (entry == NULL)
      return row->key;
    g_ptr_array_add(page->entries, entry);
    *room -= (gssize)qfs_record_memory(entry);
    if (!is_whole) {
      *room -= (gssize)MIN(entry->attr.size - entry->tail_offset, QFS_INLINE_MAX);
      g_array_append_vals(list->gaps, &(Gap){(QfsRecord **)&page->entries->pdata[k], row, i}, 1);
    }
  }
  page->more = page->entries->len < rows;
  return NULL;
}

static const char *fill_pages(List *list, const EtcdReply *reply) {
  gssize room = QFS_LIST_VALUES_BYTES;
  const char *corrupt = NULL;
  list->gaps = g_array_new(FALSE, FALSE, sizeof(Gap));
  for (guint i = 0; i < count_pages(list) && room > 0 && corrupt == NULL; i++)
    corrupt = fill_page(list, reply, i, &room);
  return corrupt;
}

static const Gap *gap_at(const List *list, guint i) {
  return &g_array_index(list->gaps, Gap, i);
}

static EtcdKey tail_key(const Gap *gap) {
  return etcd_file_key(ETCD_TAILS, etcd_key_file(gap->row->key));
}

/* Asks for one range for each page with gaps. */
static EtcdTxn *ask_tails(const List *list) {
  EtcdTxn *txn = etcd_txn_new();
  for (guint first = 0, i = 0; i < list->gaps->len; i++) {
    if (i + 1 < list->gaps->len && gap_at(list, i + 1)->page == gap_at(list, i)->page)
      continue;
    etcd_get(txn->then, tail_key(gap_at(list, first)).text,
             etcd_after(tail_key(gap_at(list, i)).text).text)
        ->revision = revision_of(list);
    first = i + 1;
  }
  return txn;
}

/* Returns the key of an entry whose inline data is missing or corrupt, or NULL. */
static const char *fill_gaps(const List *list, const EtcdReply *reply) {
  for (guint i = 0, range = 0, k = 0; i < list->gaps->len; i++) {
    const Gap *gap = gap_at(list, i);
    const EtcdKey key = tail_key(gap);
    if (i > 0 && gap->page != gap_at(list, i - 1)->page) {
      range++;
      k = 0;
    }
    const EtcdRow *tail;
    while ((tail = etcd_row(reply, range, k)) != NULL && strcmp(tail->key, key.text) != 0)
      k++;
    QfsRecord *whole = tail != NULL ? decode(list, gap->row, tail->value, NULL) : NULL;
    if (whole == NULL)
      return gap->row->key;
    qfs_record_unref(*gap->entry);
    *gap->entry = whole;
  }
  return NULL;
}

/* Returns the reply to the read that `ask` builds, or NULL if the call must wait or has failed. */
static const EtcdReply *await_read(List *list, EtcdFuture **future, EtcdTxn *(*ask)(const List *)) {
  if (*future == NULL)
    *future = etcd_mirror_ask(&list->call.host->mirror, ask(list));
  const EtcdReply *reply = etcd_past_await(&list->call, future, revision_of(list));
  if (reply == NULL || reply->outcome == ETCD_OK)
    return reply;
  etcd_call_answer(&list->call, QFS_STALE);
  return NULL;
}

/* Reads only the first page, because the others would save no round trip. */
static void read_copy(List *list) {
  g_assert(list->copied.files != NULL);
  EtcdCall *call = &list->call;
  QfsListRequest *page = &call->request->list;
  const EtcdMemoryCopy *copy = &call->host->mirror.copy;
  const EtcdKey table = etcd_directory_table(ETCD_ENTRIES, call->request->key);
  const EtcdKey after = etcd_join(table.text, page->after != NULL ? page->after : "");
  const EtcdSlot *slot = etcd_copy_next(copy, table.text, after.text);
  for (gsize bytes = 0;
       slot != NULL && list->copied.files->len < page->limit && bytes < QFS_LIST_VALUES_BYTES;
       slot = etcd_copy_next(copy, table.text, slot->key)) {
    const QfsRecord *entry = etcd_view_copy_add(&list->copied, call, slot);
    if (entry == NULL)
      return;
    bytes += qfs_record_memory(entry);
  }
  page->more = slot != NULL;
}

static void list_from_copy(List *list) {
  EtcdCall *call = &list->call;
  if (call->request == NULL || !etcd_view_copy_require_shown(call))
    return;
  call->request->list.entries = g_steal_pointer(&list->copied.files);
  etcd_call_answer(call, QFS_OK);
}

static void step_list(EtcdCall *call) {
  List *list = (List *)call;
  if (list->copied.files == NULL && list->gaps == NULL && etcd_view_copy_begin(&list->copied, call))
    read_copy(list);
  if (list->copied.files != NULL) {
    list_from_copy(list);
    return;
  }
  const char *corrupt = NULL;
  const EtcdReply *reply;
  if (list->gaps == NULL) {
    if ((reply = await_read(list, &list->entries, ask_entries)) == NULL)
      return;
    corrupt = fill_pages(list, reply);
    etcd_call_progress(call);
  }
  if (corrupt == NULL && list->gaps->len > 0) {
    if ((reply = await_read(list, &list->tails, ask_tails)) == NULL)
      return;
    corrupt = fill_gaps(list, reply);
  }
  if (corrupt != NULL)
    etcd_note_corrupt_key(&call->host->io, corrupt);
  etcd_call_answer(call, corrupt != NULL ? QFS_IO : QFS_OK);
}

static void clear_list(EtcdCall *call) {
  List *list = (List *)call;
  etcd_view_copy_clear(&list->copied);
  etcd_drop(&list->entries);
  etcd_drop(&list->tails);
  g_clear_pointer(&list->gaps, g_array_unref);
}

const EtcdCallKind etcd_call_list_values = {sizeof(List), step_list, clear_list};
