/* exposure.c - decides whether a restored file would be protected less than it was. See select_private.h. */
#include "fs/cli/history/trash/select_private.h"
#include "storage/record/acl.h"
#include "storage/record/opening.h"
#include "storage/record/xattrs.h"

#include <sys/stat.h>

static QfsProtection protection_of(const QfsRecord *directory) {
  QfsProtection protection = {directory->attr.uid, directory->attr.gid, directory->attr.mode, NULL,
                              0};
  protection.acl = qfs_xattrs_find(directory->xattrs, QFS_XATTR_ACCESS_ACL, &protection.acl_len);
  return protection;
}

gboolean qfs_exposure_grants_no_more(const QfsRecord *directory, const QfsRecord *original) {
  const QfsProtection now = protection_of(directory), before = protection_of(original);
  return qfs_protection_grants_no_more(&now, &before);
}

/* Returns TRUE if `entry` needs no private `directory` above it. A directory that stays in place is judged
 * by its entries. */
static gboolean protects_itself(const QfsTrashRow *entry, const QfsRecord *directory) {
  if (entry->is_directory)
    return TRUE;
  const QfsAttr *attr = &entry->file->attr;
  const gboolean is_only_for_owner = (attr->mode & (S_IRWXG | S_IRWXO)) == 0;
  return is_only_for_owner && (attr->uid == 0 || attr->uid == directory->attr.uid);
}

gboolean qfs_exposure_threatens(const Selection *selection, const QfsDeleted *node,
                                const QfsTrashRow *entry) {
  g_assert(entry != NULL && !qfs_trash_row_is_loss(entry));
  const gboolean has_free_place = node->live == NULL || !selection->in_place;
  /* The loop climbs through the directories that contained the entry. `inner` is the entry of the one that
   * it has just left, or NULL if that one still exists. */
  const QfsTrashRow *inner = entry;
  for (const QfsDeleted *above = node->parent; above != NULL && above->destination != NULL;
       above = above->parent) {
    const QfsHome home =
        inner != NULL ? qfs_deleted_home(above, inner) : (QfsHome){above->live, NULL};
    g_assert(home.directory != NULL); /* A row without a home is not in the tree. */
    const gboolean changes_directory = inner != NULL && home.directory != above->destination;
    if (changes_directory && !qfs_exposure_grants_no_more(above->destination, home.directory))
      return TRUE;
    const gboolean needs_cover = has_free_place || !protects_itself(entry, home.directory);
    if (needs_cover && qfs_was_opened_since(home.directory, entry->time_ns))
      return TRUE;
    inner = home.entry;
  }
  return FALSE;
}
