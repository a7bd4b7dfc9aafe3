/* deletions.c - lists the tombstones below a deleted directory, one page at a time. */
#include "fs/control/deletions.h"

#include "cluster/rules/files.h"

#define PAGE_ENTRIES 512

typedef struct {
  QfsEngine *engine;
  GArray *unlisted; /* The numbers (guint64) of the directories that are still to be listed. */
  guint64 latest;
  ControlDeletionFound found;
  gpointer user_data;
} Search;

static void listed(QfsRequest *request, gpointer user_data);

static void list_page(Search *search, const char *dir, const char *after) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, dir, listed, search);
  request->flags.list = QFS_LIST_TOMBSTONES;
  request->list.after = g_strdup(after);
  request->list.limit = PAGE_ENTRIES;
  qfs_engine_submit(search->engine, request);
}

static void list_next_directory(Search *search, QfsStatus status) {
  GArray *unlisted = search->unlisted;
  if (status == QFS_OK && unlisted->len > 0) {
    g_autofree char *dir = qfs_dir_text(g_array_index(unlisted, guint64, unlisted->len - 1));
    g_array_set_size(unlisted, unlisted->len - 1);
    list_page(search, dir, NULL);
    return;
  }
  /* A listing changes nothing, so its timeout is a definite failure. */
  search->found(status == QFS_UNKNOWN ? QFS_NO_QUORUM : status, search->latest, search->user_data);
  g_array_unref(unlisted);
  g_free(search);
}

static void add_place(Search *search, const QfsRecord *record) {
  search->latest = MAX(search->latest, qfs_floor_of(record));
  if (qfs_has_entries(record))
    g_array_append_val(search->unlisted, record->number);
}

static void listed(QfsRequest *request, gpointer user_data) {
  Search *search = user_data;
  const char *last = request->list.after;
  for (guint i = 0; request->status == QFS_OK && i < request->list.entries->len; i++) {
    const QfsRecord *entry = request->list.entries->pdata[i];
    search->latest = MAX(search->latest, entry->timestamp);
    add_place(search, entry);
    last = qfs_key_name(entry->key);
  }
  if (request->status == QFS_OK && request->list.more)
    list_page(search, request->key, last);
  else
    list_next_directory(search, request->status);
  qfs_request_free(request);
}

void control_find_latest_deletion(QfsEngine *engine, const QfsRecord *tombstone,
                                  ControlDeletionFound found, gpointer user_data) {
  Search *search = g_new(Search, 1);
  *search = (Search){.engine = engine,
                     .unlisted = g_array_new(FALSE, FALSE, sizeof(guint64)),
                     .found = found,
                     .user_data = user_data};
  add_place(search, tombstone);
  list_next_directory(search, QFS_OK);
}
