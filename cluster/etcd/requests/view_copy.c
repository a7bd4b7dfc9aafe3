/* view_copy.c - reads the files of a read view from the copy in memory. See view_copy.h. */
#include "cluster/etcd/requests/view_copy.h"

static gint64 revision_of(const EtcdCall *call) {
  return (gint64)call->request->snapshot;
}

gint64 etcd_view_copy_revision(const EtcdHost *host) {
  const EtcdMirror *mirror = &host->mirror;
  const gboolean is_whole = etcd_copy_covers(&mirror->copy, ETCD_ENTRIES);
  return is_whole ? MAX(mirror->applied, mirror->complete) : 0;
}

gboolean etcd_view_copy_begin(EtcdViewCopy *view, const EtcdCall *call) {
  if (revision_of(call) < call->host->mirror.head ||
      revision_of(call) > etcd_view_copy_revision(call->host))
    return FALSE;
  view->files = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  return TRUE;
}

static QfsRecord *decode(const EtcdCall *call, const EtcdSlot *entry) {
  const char *key = etcd_key_file(entry->key);
  const EtcdSlot *tail =
      etcd_copy_get(&call->host->mirror.copy, etcd_file_key(ETCD_TAILS, key).text);
  gboolean is_whole = FALSE;
  g_autoptr(QfsRecord) file =
      etcd_record_decode(key, entry->value, tail->value, revision_of(call), &is_whole);
  return is_whole ? g_steal_pointer(&file) : NULL;
}

const QfsRecord *etcd_view_copy_add(EtcdViewCopy *view, EtcdCall *call, const EtcdSlot *entry) {
  QfsRecord *file = entry->value != NULL ? decode(call, entry) : NULL;
  if (file == NULL) {
    if (entry->value != NULL)
      etcd_note_corrupt_key(&call->host->io, entry->key);
    etcd_call_answer(call, QFS_IO);
    return NULL;
  }
  file->birth = (guint64)entry->revision;
  g_ptr_array_add(view->files, file);
  return file;
}

gboolean etcd_view_copy_require_shown(EtcdCall *call) {
  return etcd_call_require_visible(call, MIN(revision_of(call), call->host->mirror.head));
}

void etcd_view_copy_clear(EtcdViewCopy *view) {
  g_clear_pointer(&view->files, g_ptr_array_unref);
}
