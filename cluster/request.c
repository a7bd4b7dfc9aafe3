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
  g_clear_pointer(&request->moments, g_array_unref);
  g_slice_free(QfsRequest, request);
}

void qfs_attr_change(QfsAttr *attr, guint mask, const QfsAttr *wish) {
  if (mask & QFS_ATTR_MODE)
    attr->mode = (attr->mode & S_IFMT) | (wish->mode & ~(guint32)S_IFMT);
  if (mask & QFS_ATTR_UID)
    attr->uid = wish->uid;
  if (mask & QFS_ATTR_GID)
    attr->gid = wish->gid;
  if (mask & QFS_ATTR_ATIME)
    attr->atime_ns = wish->atime_ns;
  if (mask & QFS_ATTR_MTIME)
    attr->mtime_ns = wish->mtime_ns;
  if (mask & QFS_ATTR_CTIME)
    attr->ctime_ns = wish->ctime_ns;
}
