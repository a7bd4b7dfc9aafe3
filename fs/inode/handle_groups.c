/* handle_groups.c - keeps the handles of an inode in the groups for which they qualify. */
#include "fs/inode/handle_groups.h"

static gboolean qualifies(const QfsHandle *handle, QfsHandleGroup group) {
  const QfsWriterState state = handle->truncation.state;
  switch (group) {
  case QFS_GROUP_WRITERS:
    return handle->kind != QFS_HANDLE_READER;
  case QFS_GROUP_MAPPERS:
    return handle->kind == QFS_HANDLE_BOTH;
  case QFS_GROUP_DIRECT_WRITERS:
    return handle->kind != QFS_HANDLE_READER && !handle->cached;
  case QFS_GROUP_DIRECT_READERS:
    return handle->kind == QFS_HANDLE_READER && !handle->cached;
  case QFS_GROUP_DEFERRING:
    return state != QFS_WRITER_WRITING && state != QFS_WRITER_TRUNCATED;
  case QFS_GROUP_TRUNCATED:
    return state == QFS_WRITER_TRUNCATED;
  case QFS_GROUP_READ_HOLDS:
    return handle->hold == QFS_OVERWRITE_HOLD_READ;
  case QFS_GROUP_WRITE_HOLDS:
    return handle->hold == QFS_OVERWRITE_HOLD_CREATE || handle->hold == QFS_OVERWRITE_HOLD_WRITE;
  case QFS_GROUP_OPENING:
    return handle->truncates || handle->is_opening || handle->awaits_check;
  case QFS_HANDLE_GROUPS:
    break;
  }
  return FALSE;
}

void qfs_handle_regroup_locked(QfsHandle *handle) {
  const gboolean is_listed = handle->link.data != NULL;
  for (QfsHandleGroup group = 0; group < QFS_HANDLE_GROUPS; group++) {
    GList *link = &handle->group_links[group];
    const gboolean belongs = is_listed && qualifies(handle, group);
    if (belongs && link->data == NULL)
      g_queue_push_tail_link(&handle->inode->handle_groups[group], link);
    else if (!belongs && link->data != NULL)
      g_queue_unlink(&handle->inode->handle_groups[group], link);
    link->data = belongs ? handle : NULL;
  }
}

void qfs_handle_list_locked(QfsHandle *handle) {
  QfsInode *inode = handle->inode;
  if (inode->handle_groups == NULL)
    inode->handle_groups = g_new0(GQueue, QFS_HANDLE_GROUPS);
  handle->link.data = handle;
  g_queue_push_tail_link(&inode->handles, &handle->link);
  qfs_handle_regroup_locked(handle);
}

void qfs_handle_unlist_locked(QfsHandle *handle) {
  QfsInode *inode = handle->inode;
  g_queue_unlink(&inode->handles, &handle->link);
  handle->link.data = NULL;
  qfs_handle_regroup_locked(handle);
  if (g_queue_is_empty(&inode->handles))
    g_clear_pointer(&inode->handle_groups, g_free);
}
