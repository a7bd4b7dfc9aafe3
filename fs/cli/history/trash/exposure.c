/* exposure.c - decides whether a restored file would be protected less. See deleted.h. */
#include "fs/cli/history/trash/trash_private.h"
#include "storage/record/acl.h"
#include "storage/record/opening.h"
#include "storage/record/xattrs.h"

static QfsProtection protection_of(const QfsRecord *directory) {
  QfsProtection protection = {directory->attr.uid, directory->attr.gid, directory->attr.mode, NULL,
                              0};
  protection.acl = qfs_xattrs_find(directory->xattrs, QFS_XATTR_ACCESS_ACL, &protection.acl_len);
  return protection;
}

gboolean grants_no_more(const QfsRecord *directory, const QfsRecord *original) {
  const QfsProtection now = protection_of(directory), before = protection_of(original);
  return qfs_protection_grants_no_more(&now, &before);
}

/* Returns TRUE if `file` needs no private `directory` above it. A directory that stays in place is judged
 * by its entries. */
static gboolean protects_itself(const QfsRecord *file, const QfsRecord *directory) {
  return is_directory(file) || ((file->attr.mode & (S_IRWXG | S_IRWXO)) == 0 &&
                                (file->attr.uid == 0 || file->attr.uid == directory->attr.uid));
}

/* Returns TRUE if a deleted directory above `entry` gives way to one that grants more, or if a
 * directory has been opened to users who could then read a deleted or replaced file. */
gboolean is_exposed(const Selection *selection, const QfsDeleted *node, const QfsRecord *entry) {
  const QfsRecord *file = entry;
  const gboolean needs_cover = node->live == NULL || !selection->in_place;
  for (const QfsDeleted *below = node, *above = node->parent;
       above != NULL && above->destination != NULL; below = above, above = above->parent) {
    const gboolean is_below_live = entry != file && entry == below->live;
    entry = is_below_live ? above->live : home_of(above, entry);
    if (!is_below_live && entry != above->destination && !grants_no_more(above->destination, entry))
      return TRUE;
    if ((needs_cover || !protects_itself(file, entry)) &&
        qfs_was_opened_since(entry, qfs_trash_entry_time(file)))
      return TRUE;
  }
  return FALSE;
}
