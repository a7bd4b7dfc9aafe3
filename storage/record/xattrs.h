/* xattrs.h - the encoding of a record's extended attributes (QfsRecord.xattrs).
 *
 * Each entry consists of the name's length (u8), the name, the value's length (u32, big-endian)
 * and the value. Entries are unique and sorted bytewise by name, so equal sets of attributes
 * have equal encodings. An empty list has no bytes.
 *
 * The functions are pure and may be called from any thread. A malformed list is read up to its
 * first invalid entry.
 */
#pragma once

#include <glib.h>

/* Size limits in bytes. The limit for one value is the kernel's. The whole list is limited
 * because every change of the file, even of its data, rewrites the list. The limit for all
 * names, each with its NUL, is the most that listxattr(2) can return. */
#define QFS_XATTR_VALUE_MAX 65536
#define QFS_XATTRS_MAX 131072
#define QFS_XATTR_NAMES_MAX 65536

/* The attribute that holds a program's file capabilities; see capabilities(7). */
#define QFS_XATTR_CAPABILITY "security.capability"
/* The attribute that holds the deadline of a file (expiry.h). It is never listed, and it sorts
 * before every name that a user can set. */
#define QFS_XATTR_DEADLINE "!expiry"
/* The attribute that lists the ranges whose bytes were never stored (missing.h). It is hidden too. */
#define QFS_XATTR_MISSING "!missing"
/* The hidden attribute that says when a private directory was opened (opening.h). */
#define QFS_XATTR_OPENED "!opened"
/* The hidden attribute that stores a version's author. It is not in a record's `xattrs` (author.h). */
#define QFS_XATTR_AUTHOR "!who"
#define QFS_XATTR_ACCESS_ACL "system.posix_acl_access"

typedef enum { QFS_XATTR_SET, QFS_XATTR_CREATE, QFS_XATTR_REPLACE } QfsXattrHow;

/* Returns the value of attribute `name`, or NULL if it is not set. The result points into
 * `list`, which may be NULL. */
const guint8 *qfs_xattrs_find(GBytes *list, const char *name, gsize *out_len);
/* Returns the offset at which the entry of `name` is or would be, in a list of `len` bytes. */
gsize qfs_xattrs_place(const guint8 *list, gsize len, const char *name);
/* Stores in *out a new list in which attribute `name` is set to `value`, or removed if `value`
 * is NULL. Returns 0 on success, EEXIST or ENODATA as setxattr(2) and removexattr(2) do, or
 * ENOSPC if the list would exceed a size limit. */
int qfs_xattrs_change(GBytes *list, const char *name, const void *value, gsize len, QfsXattrHow how,
                      GBytes **out);
/* Returns a new array of all attribute names, each terminated by a NUL. Names that begin with
 * "trusted." are included only if `trusted` is TRUE. Names that begin with "!" are internal and
 * are left out. */
GByteArray *qfs_xattrs_names(GBytes *list, gboolean trusted);
