/* opening.c - detects and looks up the openings of a directory. See opening.h. */
#include "storage/record/opening.h"
#include "storage/record/acl.h"
#include "storage/record/xattrs.h"

#include <string.h>
#include <sys/stat.h>

#define SEARCH_BITS (S_IXGRP | S_IXOTH)

/* The times, in big-endian order, or 0. */
typedef struct {
  gint64 widened_ns; /* It has admitted more users by its mode, group, ACL or place. */
  gint64 given_ns;   /* It has got another owner. */
} Openings;

static Openings openings_of(const QfsRecord *directory) {
  Openings openings = {0};
  gsize len;
  const guint8 *value = qfs_xattrs_find(directory->xattrs, QFS_XATTR_OPENED, &len);
  if (value != NULL && len == sizeof openings)
    memcpy(&openings, value, len);
  return openings;
}

gboolean qfs_directory_is_private(const QfsRecord *directory) {
  QfsProtection protection = {.mode = directory->attr.mode};
  protection.acl = qfs_xattrs_find(directory->xattrs, QFS_XATTR_ACCESS_ACL, &protection.acl_len);
  return qfs_protection_is_private(&protection);
}

static gboolean has_same_acl(const QfsRecord *a, const QfsRecord *b) {
  gsize a_len = 0, b_len = 0;
  const guint8 *a_acl = qfs_xattrs_find(a->xattrs, QFS_XATTR_ACCESS_ACL, &a_len);
  const guint8 *b_acl = qfs_xattrs_find(b->xattrs, QFS_XATTR_ACCESS_ACL, &b_len);
  return a_acl == NULL || b_acl == NULL ? a_acl == b_acl
                                        : a_len == b_len && memcmp(a_acl, b_acl, a_len) == 0;
}

/* The group's bits also limit the entries of an ACL. Whoever loses a group or an entry gets the others' bits. */
static gboolean admits_more(const QfsRecord *record, const QfsRecord *base) {
  return (record->attr.mode & ~base->attr.mode & SEARCH_BITS) != 0 ||
         ((record->attr.mode & SEARCH_BITS) != 0 &&
          (record->attr.gid != base->attr.gid || !has_same_acl(record, base)));
}

gboolean qfs_opening_note(QfsRecord *record, const QfsRecord *base, gboolean has_left_cover,
                          gint64 now_ns) {
  Openings openings = openings_of(base);
  if (has_left_cover || (qfs_directory_is_private(base) && admits_more(record, base)))
    openings.widened_ns = GINT64_TO_BE(now_ns);
  if (qfs_directory_is_private(base) && record->attr.uid != base->attr.uid)
    openings.given_ns = GINT64_TO_BE(now_ns);
  const Openings has = openings_of(record);
  if (openings.widened_ns == has.widened_ns && openings.given_ns == has.given_ns)
    return TRUE;
  GBytes *xattrs;
  if (qfs_xattrs_change(record->xattrs, QFS_XATTR_OPENED, &openings, sizeof openings, QFS_XATTR_SET,
                        &xattrs) != 0)
    return FALSE;
  qfs_set_bytes(&record->xattrs, xattrs);
  return TRUE;
}

gboolean qfs_was_opened_since(const QfsRecord *directory, gint64 time_ns) {
  const Openings openings = openings_of(directory);
  return GINT64_FROM_BE(openings.given_ns) > time_ns ||
         (GINT64_FROM_BE(openings.widened_ns) > time_ns && (directory->attr.mode & SEARCH_BITS));
}

static GBytes *without_openings(GBytes *list) {
  GBytes *rest;
  return qfs_xattrs_change(list, QFS_XATTR_OPENED, NULL, 0, QFS_XATTR_SET, &rest) == 0
             ? rest
             : g_bytes_ref(list);
}

gboolean qfs_xattrs_equal_but_openings(const QfsRecord *a, const QfsRecord *b) {
  if (a->kind != QFS_KIND_DIRECTORY)
    return g_bytes_equal(a->xattrs, b->xattrs);
  g_autoptr(GBytes) a_rest = without_openings(a->xattrs), b_rest = without_openings(b->xattrs);
  return g_bytes_equal(a_rest, b_rest);
}
