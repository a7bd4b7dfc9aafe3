/* handles.c - finds the file of a node ID that the kernel has forgotten, for open_by_handle_at(2).
 *
 * The ID yields a named snapshot and a file number, but a snapshot has no index by number. The file
 * is usually still under its key in the live tree. Otherwise the snapshot's tree is searched.
 */
#include "fs/history/history_private.h"

typedef struct {
  QfsCall call;
  fuse_ino_t ino;
  gboolean wants_parent;
  guint64 snapshot, number; /* The file to find. */
  GQueue pages;             /* The keys after which the search has yet to list a directory. */
} Search;

static void find(QfsCall *call, guint64 number);
static void listed(QfsCall *call, QfsRequest *request);

static void get(QfsCall *call, const char *key, QfsCallDone done) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  request->snapshot = ((Search *)call)->snapshot;
  qfs_call_submit(call, request, done);
}

static void list_next_page(gpointer data) {
  Search *op = data;
  g_autofree char *key = g_queue_pop_head(&op->pages);
  if (key == NULL || g_atomic_int_get(&op->call.fs->is_unmounting)) {
    qfs_call_reply_errno(&op->call, ESTALE);
    return;
  }
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, NULL, NULL, NULL);
  request->key = qfs_dir_text(MAX(qfs_key_dir(key), QFS_ROOT_NUMBER));
  request->list.after = *qfs_key_name(key) != '\0' ? g_strdup(qfs_key_name(key)) : NULL;
  request->snapshot = op->snapshot;
  qfs_call_submit(&op->call, request, listed);
}

static void get_done(QfsCall *call, QfsRequest *request) {
  Search *op = (Search *)call;
  if (request->status != QFS_OK || request->record->number != op->number)
    list_next_page(call);
  else if (!op->wants_parent)
    history_reply_entry(call, op->snapshot, request->record, FALSE);
  else {
    op->wants_parent = FALSE;
    find(call, qfs_key_dir(request->record->key));
  }
}

static void listed(QfsCall *call, QfsRequest *request) {
  Search *op = (Search *)call;
  const QfsRecord *entry = NULL;
  for (guint i = 0; request->status == QFS_OK && i < request->list.entries->len; i++) {
    entry = request->list.entries->pdata[i];
    if (entry->number == op->number) {
      get(call, entry->key, get_done);
      return;
    }
    if (entry->kind == QFS_KIND_DIRECTORY)
      g_queue_push_head(&op->pages, qfs_key_in(entry->number, ""));
  }
  if (entry != NULL && request->list.more)
    g_queue_push_head(&op->pages, g_strdup(entry->key));
  /* The engine may answer on the caller's stack, and there may be any number of pages. */
  qfs_timer_add(call->fs->timer, g_get_monotonic_time(), list_next_page, call);
}

static void got_live(QfsCall *call, QfsRequest *request) {
  if (request->status == QFS_OK)
    get(call, request->record->key, get_done);
  else
    list_next_page(call);
}

static void find(QfsCall *call, guint64 number) {
  Search *op = (Search *)call;
  struct fuse_entry_param entry;
  if (number != QFS_ROOT_NUMBER) {
    op->number = number;
    g_queue_push_head(&op->pages, g_strdup(""));
    QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, NULL, NULL, NULL);
    request->get.number = number;
    qfs_call_submit(call, request, got_live);
  } else if (op->wants_parent && qfs_history_top_entry(call->fs, QFS_SNAPSHOTS_NAME, &entry)) {
    if (qfs_call_claim(call))
      fuse_reply_entry(call->req, &entry);
    qfs_call_end(call);
  } else {
    history_reply_root(call, op->snapshot);
  }
}

static void got_snapshots(QfsCall *call, QfsRequest *request) {
  Search *op = (Search *)call;
  for (guint i = 0; request->status == QFS_OK && i < request->snapshots.list->len; i++) {
    const QfsSnapshot *snapshot = &g_array_index(request->snapshots.list, QfsSnapshot, i);
    const guint64 number = history_number_in(snapshot->position, op->ino);
    if (snapshot->name != NULL && number != 0) {
      op->snapshot = snapshot->position;
      find(call, number);
      return;
    }
  }
  qfs_call_reply_errno(call, ESTALE);
}

static void end_search(QfsCall *call) {
  g_queue_clear_full(&((Search *)call)->pages, g_free);
}

void history_lookup_handle(fuse_req_t req, fuse_ino_t ino, gboolean wants_parent) {
  Search *op = (Search *)history_call_new(req, NULL, sizeof(Search));
  op->ino = ino;
  op->wants_parent = wants_parent;
  op->call.end = end_search;
  qfs_call_submit(&op->call, qfs_request_new(QFS_REQUEST_SNAPSHOTS, NULL, NULL, NULL),
                  got_snapshots);
}
