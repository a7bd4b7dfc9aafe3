/* dir_page.h - the page of a listing that an open directory holds, and the positions in listings.
 *
 * A position, or cookie, stands for the name after which a listing continues. An NFS server passes it
 * to a new handle at any later time, so the mount remembers the names of the pages that it has
 * listed. Each page gets consecutive cookies from a counter that starts at a random value, which
 * keeps them apart from those of earlier mounts. The cookies 1 and 2 follow "." and "..".
 *
 * The names take at most 16 MiB. Beyond that, the user who has the most loses the oldest page. A
 * handle that reads on needs only its own page, and so never loses its position.
 *
 * Threading: a QfsCookies has a leaf lock. The owner of a QfsDirPage must serialize the calls for it.
 */
#pragma once

#include <glib.h>
#include <sys/types.h>

#define QFS_COOKIE_START 2 /* The position before the first name. */

typedef struct QfsCookies QfsCookies;

/* Creates the empty table of a mount's cookies. */
QfsCookies *qfs_cookies_new(void);
void qfs_cookies_free(QfsCookies *cookies);

/* The owner sets the first two fields and zeroes the others. */
typedef struct {
  QfsCookies *cookies;
  guint64 dir;        /* A number that no other directory has. */
  GPtrArray *entries; /* The QfsRecords to list, or NULL before the first read. */
  guint64 from;       /* The position at which the page begins. */
  guint64 base;       /* The position after entries[i] is base + i. */
  char *next;         /* The name after which the next page begins, or NULL if this is the last. */
  guint at;           /* The index of the entry that the latest qfs_dir_page_seek has found. */
} QfsDirPage;

/* Drops the entries. The cookies stay valid. */
void qfs_dir_page_clear(QfsDirPage *page);
/* Replaces the page with `entries`, which begin at the position `offset`, and remembers their names
 * on behalf of the user `uid`. Takes ownership of `entries` and `next`. */
void qfs_dir_page_set(QfsDirPage *page, guint64 offset, GPtrArray *entries, char *next, uid_t uid);

typedef enum {
  QFS_SEEK_FOUND, /* The listing continues at page->at, or ends if that is the page's length. */
  QFS_SEEK_FETCH, /* The caller must fetch the names after *out_after, and set them as the page. */
  QFS_SEEK_STALE, /* The position is forgotten, or belongs to another directory or mount. */
} QfsSeek;

/* Finds the position `offset`. Any offset up to QFS_COOKIE_START is the start of the names, for which
 * *out_after is NULL. The caller frees *out_after. */
QfsSeek qfs_dir_page_seek(QfsDirPage *page, guint64 offset, char **out_after);
