/* request.c - allocates and frees requests, and applies attribute changes. */
#include "cluster/request.h"

#include <sys/stat.h>

QfsRequest *qfs_request_new(QfsRequestType type, const char *key, QfsRequestDone done,
                            gpointer user_data) {
  QfsRequest *request = g_slice_new0(QfsRequest);
  request->type = type;
  request->key = g_strdup(key);
  request->done = done;
  request->user_data = user_data;
  return request;
}

void qfs_request_free(QfsRequest *request) {
  if (request == NULL)
    return;
  g_free(request->key);
  g_free(request->key2);
  g_free(request->after);
  g_free(request->keep);
  g_clear_pointer(&request->data, g_bytes_unref);
  g_clear_pointer(&request->xattrs, g_bytes_unref);
  qfs_record_unref(request->version);
  qfs_record_unref(request->record);
  qfs_record_unref(request->replaced);
  g_clear_pointer(&request->entries, g_ptr_array_unref);
  g_clear_pointer(&request->snapshots, g_array_unref);
  g_slice_free(QfsRequest, request);
}

void qfs_attr_change(QfsAttr *attr, guint mask, const QfsAttr *requested) {
  if (mask & QFS_ATTR_MODE)
    attr->mode = (attr->mode & S_IFMT) | (requested->mode & ~(guint32)S_IFMT);
  if (mask & QFS_ATTR_UID)
    attr->uid = requested->uid;
  if (mask & QFS_ATTR_GID)
    attr->gid = requested->gid;
  if (mask & QFS_ATTR_ATIME)
    attr->atime_ns = requested->atime_ns;
  if (mask & QFS_ATTR_MTIME)
    attr->mtime_ns = requested->mtime_ns;
  if (mask & QFS_ATTR_CTIME)
    attr->ctime_ns = requested->ctime_ns;
}
