/* later_writes.c - decides whether the first write of a `>` may still replace the value. */
#include "fs/inode/later_writes.h"

void qfs_later_writes_note_locked(QfsInode *inode, const QfsForeignWrite *write) {
  const guint64 before = write->before->attr.size, after = write->after->attr.size;
  const gboolean is_in_place = write->kind == QFS_FOREIGN_IN_PLACE;
  if (!is_in_place || (before == 0) != (after == 0))
    inode->later_writes = (QfsLaterWrites){.is_emptied = TRUE};
  inode->later_writes.exist |= write->range.length > 0
                                   ? !write->range.is_overwrite
                                   : is_in_place && after != before && after > 0;
}

QfsStatus qfs_later_writes_revise_locked(const QfsInode *inode, QfsRequest *request) {
  QfsWriteFlags *flags = &request->flags.write;
  if (!inode->later_writes.is_emptied)
    return QFS_OK;
  if (qfs_request_data_size(request) == 0)
    return QFS_STALE;
  if (inode->later_writes.exist || request->write.offset != 0 || (*flags & QFS_WRITE_APPEND))
    *flags &= ~(QfsWriteFlags)(QFS_WRITE_REPLACE | QFS_WRITE_OVERWRITE);
  else
    *flags |= QFS_WRITE_REPLACE;
  return QFS_OK;
}
