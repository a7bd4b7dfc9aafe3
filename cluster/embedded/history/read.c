/* read.c - serves GET and LIST from a snapshot.
 *
 * A snapshot's position is the sequence number at which it was taken. A version's `birth` is the
 * sequence number at which it was written, and a historical version is valid up to the sequence
 * number UNTIL, which is part of its key.
 *
 * A snapshot contains a key's current version if that version's `birth` is at or before the
 * snapshot's position. Otherwise it contains the first historical version whose UNTIL is not
 * before the position, provided that this version's `birth` is not after the position. The
 * current version is read first, because a version is replaced only after its historical copy
 * has been stored.
 *
 * A lost file of unknown age belongs to every snapshot that has no earlier version of its key that
 * was replaced after the snapshot.
 *
 * A result is valid only if the snapshot still exists when the read ends, because the versions
 * of a deleted snapshot are garbage-collected.
 */
#include "cluster/embedded/history/read.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/history/state.h"
#include "cluster/embedded/reads/read_record.h"
#include "cluster/embedded/replication/history_state.h"
#include "cluster/embedded/replication/op.h"
#include "cluster/embedded/requests/list.h"
#include "cluster/embedded/requests/requests.h"
#include "cluster/kv.h"

#include <string.h>

#define HISTORY_PAGE 1024
/* Deleting a hard link stores one trash entry for the link and one for its file. The second follows
 * the first by at most this many sequence numbers, because each other record of the transaction
 * stores at most one historical version in between. */
#define LINKED_SPAN (QFS_TXN_WRITES_MAX - 1)

static gboolean existed_at(const QfsRecord *record, guint64 snapshot) {
  return record != NULL && record->birth <= snapshot;
}

static gboolean has_unknown_age(const QfsRecord *record) {
  return qfs_record_is_lost(record) && record->birth == QFS_BIRTH_UNKNOWN;
}

/* Returns a copy of a historical version under its original key. The copy's `seq` is set to the
 * sequence number up to which the version was valid, from which its history key can be rebuilt. */
static QfsRecord *under_original_key(const QfsRecord *history) {
  g_assert(history != NULL);
  QfsRecord *record = qfs_record_copy(history);
  g_free(record->key);
  record->key = qfs_history_key_original(history->key, &record->seq);
  qfs_trash_entry_unmark(record);
  return record;
}

/* Lists the historical versions in the directory of `key`, starting after the history key formed
 * from `key` and `until`. */
static void list_historical(QfsCoordinator *c, QfsOp *op, const char *key, guint64 until,
                            guint limit, QfsListDone done, gpointer data) {
  g_autofree char *dir = qfs_history_key(key, until);
  char *slash = strrchr(dir, '/');
  *slash = '\0';
  qfs_list_names(c, op, dir, slash + 1, limit, done, data);
}

/* Returns `status` if the request is still waiting, the snapshots are loaded and the requested one
 * is still readable, and an error otherwise. */
static QfsStatus unless_ended(QfsCoordinator *c, const QfsOp *op, QfsStatus status) {
  if (op->request == NULL || !c->history->is_loaded)
    return QFS_NO_QUORUM;
  const QfsStatus usable = qfs_history_use_snapshot(c, op->request->snapshot);
  return usable == QFS_OK ? status : usable;
}

/* ---- GET ---- */

/* State of the search for the version that one key has in a snapshot. */
typedef struct {
  /* The operation that waits for the search. `data` holds the reference to that operation. */
  QfsOp *op;
  char *key;
  QfsFetchDone done;
  gpointer data;
  /* The current version if it is a lost file of unknown age, or NULL. It is the result unless the
   * key has a historical version from the snapshot's time or later. */
  QfsRecord *fallback;
  guint64 until; /* The UNTIL that a search in the trash asks for. */
} Search;

static void search_end(QfsCoordinator *c, Search *search, QfsStatus status, QfsRecord *version) {
  search->done(c, status, version, search->data);
  qfs_record_unref(search->fallback);
  g_free(search->key);
  g_free(search);
}

/* Returns TRUE if the search may continue. Otherwise reports the error to the callback and frees
 * the search. */
static gboolean search_goes_on(QfsCoordinator *c, Search *search, QfsStatus status) {
  status = unless_ended(c, search->op, status);
  if (status != QFS_OK)
    search_end(c, search, status, NULL);
  return status == QFS_OK;
}

static void found_historical(QfsCoordinator *c, Search *search, const QfsRecord *history) {
  g_autoptr(QfsRecord) version = under_original_key(history);
  search_end(c, search, QFS_OK, version);
}

static void found_none(QfsCoordinator *c, Search *search) {
  gsize dir_len;
  const char *name;
  qfs_key_split(search->key, &dir_len, &name);
  g_autofree char *dir = g_strndup(search->key, dir_len);
  const gboolean may_lack =
      search->key[0] != '\0' && qfs_history_may_lack(c, search->op->request->snapshot, dir);
  search_end(c, search, may_lack && search->fallback == NULL ? QFS_IO : QFS_OK, search->fallback);
}

static void historical_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record,
                               gpointer search) {
  if (!search_goes_on(c, search, status))
    return;
  if (qfs_record_exists(record))
    found_historical(c, search, record);
  else
    found_none(c, search);
}

static void historical_found(QfsCoordinator *c, QfsStatus status, GPtrArray *records, gboolean more,
                             gpointer data) {
  Search *search = data;
  if (!search_goes_on(c, search, status))
    return;
  const QfsRecord *first = records->len > 0 ? records->pdata[0] : NULL;
  g_autofree char *key = first != NULL ? qfs_history_key_original(first->key, NULL) : NULL;
  const gboolean is_of_key = g_strcmp0(key, search->key) == 0;
  /* A historical version that outlived the snapshot takes precedence over a current version of
   * unknown age. */
  if (is_of_key)
    g_clear_pointer(&search->fallback, qfs_record_unref);
  if (is_of_key && existed_at(first, search->op->request->snapshot))
    qfs_fetch(c, first->key, historical_fetched, search);
  else
    found_none(c, search);
}

static void current_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  Search *search = data;
  if (!search_goes_on(c, search, status))
    return;
  const guint64 snapshot = search->op->request->snapshot;
  if (qfs_record_exists(record) && has_unknown_age(record))
    search->fallback = qfs_record_ref(record);
  if (qfs_record_exists(record) && existed_at(record, snapshot) && search->fallback == NULL)
    search_end(c, search, QFS_OK, record);
  else
    list_historical(c, search->op, search->key, snapshot - 1, 1, historical_found, search);
}

static void shown_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  Search *search = data;
  if (!search_goes_on(c, search, status))
    return;
  if (qfs_record_exists(record) && existed_at(record, search->op->request->snapshot))
    found_historical(c, search, record);
  else
    qfs_fetch(c, search->key, current_fetched, search);
}

/* Finds the version of `key` in the request's snapshot. If the request carries a historical
 * version that was returned earlier, that version is fetched directly, which saves a listing.
 * Any historical version of the key whose lifetime includes the snapshot is correct. */
static void fetch_at_snapshot(QfsCoordinator *c, QfsOp *op, const char *key, QfsFetchDone done,
                              gpointer data) {
  Search *search = g_new(Search, 1);
  *search = (Search){op, g_strdup(key), done, data, NULL, 0};
  if (!search_goes_on(c, search, QFS_OK))
    return;
  const QfsRecord *shown = op->request->type == QFS_REQUEST_GET ? op->request->get.earlier : NULL;
  if (shown != NULL && shown->seq >= op->request->snapshot && strcmp(shown->key, key) == 0) {
    g_autofree char *history_key = qfs_history_key(key, shown->seq);
    qfs_fetch(c, history_key, shown_fetched, search);
  } else {
    qfs_fetch(c, key, current_fetched, search);
  }
}

/* ---- GET from the trash ---- */

static void entry_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer search) {
  if (status == QFS_OK && qfs_record_is_trash_entry(record))
    found_historical(c, search, record);
  else
    search_end(c, search, status == QFS_OK ? QFS_STALE : status, NULL);
}

static void linked_value_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record,
                                 gpointer search) {
  entry_fetched(c, status, qfs_trash_entry_is_replaced(record) ? record : NULL, search);
}

/* If the key has no trash entry, it may stand for a replaced value of a file with hard links. Such
 * a key has the file's number in place of the directory's (storage/record/trash_entry.h), so look
 * under the file's own key. */
static void name_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  Search *search = data;
  if (status != QFS_OK || qfs_record_exists(record)) {
    entry_fetched(c, status, record, search);
    return;
  }
  g_autofree char *file = qfs_link_key(qfs_key_dir(search->key)),
                  *entry_key = qfs_history_key(file, search->until);
  qfs_fetch(c, entry_key, linked_value_fetched, search);
}

static void linked_file_listed(QfsCoordinator *c, QfsStatus status, GPtrArray *records,
                               gboolean more, gpointer data) {
  Search *search = data;
  guint64 until = 0;
  for (guint i = 0; status == QFS_OK && i < records->len; i++) {
    const QfsRecord *record = records->pdata[i];
    g_autofree char *key = qfs_history_key_original(record->key, &until);
    if (g_strcmp0(key, search->key) != 0 || until > search->until + LINKED_SPAN) {
      more = FALSE;
      break;
    }
    if (qfs_record_is_trash_entry(record) &&
        (until <= search->until || !qfs_trash_entry_is_replaced(record))) {
      qfs_fetch(c, record->key, entry_fetched, search);
      return;
    }
  }
  if (status == QFS_OK && more)
    list_historical(c, search->op, search->key, until, LINKED_SPAN + 1, linked_file_listed, search);
  else
    entry_fetched(c, status, NULL, search);
}

/* Finds the trash entry of `key` with the UNTIL that the request gives. For the file behind a hard
 * link, that is the UNTIL of the removed link, and the file's own entry was stored just after it.
 * The search therefore covers the next LINKED_SPAN sequence numbers, but no more, because a later
 * entry may have other content. An entry for a replaced value must match the UNTIL exactly. */
static void fetch_from_trash(QfsCoordinator *c, QfsOp *op, const char *key, QfsFetchDone done,
                             gpointer data) {
  Search *search = g_new(Search, 1);
  const guint64 until = op->request->snapshot & ~QFS_SNAPSHOT_TRASH;
  *search = (Search){op, g_strdup(key), done, data, NULL, until};
  g_autofree char *entry_key = qfs_history_key(key, until);
  if (qfs_key_is_in(key, QFS_LINK_DIR))
    list_historical(c, op, key, MAX(until, 1) - 1, LINKED_SPAN + 1, linked_file_listed, search);
  else
    qfs_fetch(c, entry_key, name_fetched, search);
}

void qfs_op_get_history(QfsCoordinator *c, QfsRequest *request) {
  qfs_op_get_at_snapshot(
      c, request, request->snapshot & QFS_SNAPSHOT_TRASH ? fetch_from_trash : fetch_at_snapshot);
}

/* ---- LIST ---- */

typedef struct {
  char *after; /* The listing continues after this name, or starts at the first name if NULL. */
  /* `entries` is known to be complete only up to this name. NULL if it is complete to the end of
   * the directory. */
  char *cut;
  GTree *entries; /* The entries found so far, mapping each name to its QfsRecord. */
  guint limit;
  /* The last key whose version in the snapshot has been determined. Its remaining historical
   * versions are skipped. */
  char *decided;
  GPtrArray *page; /* The finished page, whose hard links are being completed. */
  guint next;      /* The index in `page` of the next entry to examine. */
} List;

static void list_current(QfsCoordinator *c, QfsOp *op);

/* Returns TRUE if the listing may continue. Otherwise the request has been answered with an
 * error. */
static gboolean require_ok(QfsCoordinator *c, QfsOp *op, QfsStatus status) {
  status = unless_ended(c, op, status);
  if (status != QFS_OK && op->request != NULL)
    qfs_op_finish(c, op, status);
  return status == QFS_OK;
}

static void add(List *list, QfsRecord *record) {
  g_tree_replace(list->entries, (gpointer)qfs_key_name(record->key), record);
}

static gboolean is_behind_cut(const List *list, const char *name) {
  return list->cut != NULL && strcmp(name, list->cut) > 0;
}

static void complete_links(QfsCoordinator *c, QfsOp *op);

/* If the file behind a link cannot be read, the listing still succeeds. A later lookup of that name
 * reports the error. */
static void linked_file_found(QfsCoordinator *c, QfsStatus status, QfsRecord *file, gpointer data) {
  QfsOp *op = data;
  List *list = op->extra;
  if (require_ok(c, op, QFS_OK)) {
    g_autoptr(QfsRecord) link = list->page->pdata[list->next];
    QfsRecord *completed = list->page->pdata[list->next++] = qfs_record_copy(link);
    completed->birth = status == QFS_OK && file != NULL ? file->birth : link->birth;
    qfs_op_note_progress(c, op);
    complete_links(c, op);
  }
  qfs_op_unref(c, op);
}

/* Gives each hard link the `birth` of its file, which identifies the version that a GET returns, and
 * then answers the request. */
static void complete_links(QfsCoordinator *c, QfsOp *op) {
  List *list = op->extra;
  for (; list->next < list->page->len; list->next++) {
    if (qfs_record_is_link(list->page->pdata[list->next])) {
      g_autofree char *key = qfs_record_link_target(list->page->pdata[list->next]);
      fetch_at_snapshot(c, op, key, linked_file_found, qfs_op_ref(op));
      return;
    }
  }
  op->request->list.entries = g_steal_pointer(&list->page);
  qfs_op_finish(c, op,
                op->request->list.more && op->request->list.entries->len == 0 ? QFS_IO : QFS_OK);
}

/* Answers the request with one page. If entries of the directory may have been lost, the
 * surviving entries are returned first, and the page after them fails with QFS_IO and has `more`
 * set. */
static void end_page(QfsCoordinator *c, QfsOp *op) {
  List *list = op->extra;
  QfsRequest *request = op->request;
  g_autoptr(GPtrArray) entries = qfs_records_new();
  GTreeNode *at = g_tree_node_first(list->entries);
  for (; at != NULL && entries->len < list->limit && !is_behind_cut(list, g_tree_node_key(at));
       at = g_tree_node_next(at))
    g_ptr_array_add(entries, qfs_record_ref(g_tree_node_value(at)));
  /* All entries read so far were created after the snapshot, so read the next page. */
  if (entries->len == 0 && list->cut != NULL) {
    g_free(list->after);
    list->after = g_steal_pointer(&list->cut);
    list_current(c, op);
    return;
  }
  const gboolean may_lack = qfs_history_may_lack(c, request->snapshot, request->key);
  request->list.more = at != NULL || list->cut != NULL || may_lack;
  list->page = g_steal_pointer(&entries);
  complete_links(c, op);
}

/* Extends the directory listing with those historical versions in `records` that belong to the
 * snapshot. Returns TRUE if the page is complete. */
static gboolean add_historical(List *list, const GPtrArray *records, guint64 snapshot,
                               guint *n_added) {
  for (guint i = 0; i < records->len; i++) {
    const QfsRecord *history = records->pdata[i];
    guint64 until;
    g_autofree char *key = qfs_history_key_original(history->key, &until);
    if (key == NULL || until < snapshot || g_strcmp0(key, list->decided) == 0)
      continue;
    if (is_behind_cut(list, qfs_key_name(key)))
      return TRUE;
    g_free(list->decided);
    list->decided = g_strdup(key);
    if (has_unknown_age(g_tree_lookup(list->entries, qfs_key_name(key))))
      g_tree_remove(list->entries, qfs_key_name(key));
    if (!existed_at(history, snapshot) || g_tree_lookup(list->entries, qfs_key_name(key)) != NULL)
      continue;
    add(list, under_original_key(history));
    if (++*n_added == list->limit) {
      g_free(list->cut);
      list->cut = g_strdup(qfs_key_name(key));
      return TRUE;
    }
  }
  return FALSE;
}

static void historical_listed(QfsCoordinator *c, QfsStatus status, GPtrArray *records,
                              gboolean more, gpointer data) {
  QfsOp *op = data;
  List *list = op->extra;
  if (require_ok(c, op, status)) {
    guint64 until;
    const QfsRecord *last = more ? records->pdata[records->len - 1] : NULL;
    g_autofree char *key = last != NULL ? qfs_history_key_original(last->key, &until) : NULL;
    qfs_op_note_progress(c, op);
    if (add_historical(list, records, op->request->snapshot, &op->tries) || key == NULL ||
        is_behind_cut(list, qfs_key_name(key)))
      end_page(c, op);
    else
      list_historical(c, op, key, until, HISTORY_PAGE, historical_listed, qfs_op_ref(op));
  }
  qfs_op_unref(c, op);
}

static void current_listed(QfsCoordinator *c, QfsStatus status, GPtrArray *records, gboolean more,
                           gpointer data) {
  QfsOp *op = data;
  List *list = op->extra;
  if (require_ok(c, op, status)) {
    for (guint i = 0; i < records->len; i++)
      if (existed_at(records->pdata[i], op->request->snapshot))
        add(list, qfs_record_ref(records->pdata[i]));
    if (more)
      list->cut =
          g_strdup(qfs_key_name(((const QfsRecord *)records->pdata[records->len - 1])->key));
    /* The root directory's own historical versions have the empty name, so the listing skips
     * them. */
    g_autofree char *key = qfs_key_join(op->request->key, list->after != NULL ? list->after : "");
    op->tries = 0;
    list_historical(c, op, key, G_MAXUINT64, HISTORY_PAGE, historical_listed, qfs_op_ref(op));
  }
  qfs_op_unref(c, op);
}

static void list_current(QfsCoordinator *c, QfsOp *op) {
  const List *list = op->extra;
  qfs_list_names(c, op, op->request->key, list->after, list->limit, current_listed, qfs_op_ref(op));
}

static void list_free(gpointer data) {
  List *list = data;
  g_tree_unref(list->entries);
  g_free(list->after);
  g_free(list->cut);
  g_free(list->decided);
  g_clear_pointer(&list->page, g_ptr_array_unref);
  g_free(list);
}

static gint by_name(gconstpointer a, gconstpointer b, gpointer unused) {
  return strcmp(a, b);
}

void qfs_op_list_history(QfsCoordinator *c, QfsRequest *request) {
  List *list = g_new(List, 1);
  *list = (List){.after = g_strdup(request->list.after),
                 .entries = g_tree_new_full(by_name, NULL, NULL, (GDestroyNotify)qfs_record_unref),
                 .limit = request->list.limit != 0 ? request->list.limit : 512};
  QfsOp *op = qfs_op_ref(qfs_op_new(c, request, NULL));
  op->extra = list;
  op->extra_free = list_free;
  qfs_wake_at(c, op->deadline_us);
  if (require_ok(c, op, QFS_OK))
    list_current(c, op);
  qfs_op_unref(c, op);
}
