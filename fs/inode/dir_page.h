/* dir_page.h - the page of a listing that an open directory holds, and the positions in listings.
 *
 * A position, or cookie, stands for the name after which a listing continues. It is a 62-bit hash of
 * the directory and the name, with a random key for each mount, so every listing gives a name the same
 * position. NFS servers rely on that. The cookies 1 and 2 follow "." and "..".
 *
 * A position may be passed to a new handle at any later time, even after its name was removed, so the
 * mount caches the names that it has listed. They take at most 16 MiB. Beyond that, the user who has the
 * most loses the name that was listed longest ago. The directory is searched for a position that is not
 * cached. A handle that reads on needs only its own page, and so never loses its position.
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
  GArray *positions;  /* The position (guint64) after each of the entries. */
  char *next;         /* The name after which the next page begins, or NULL if this is the last. */
  guint at;           /* The index of the entry that the latest qfs_dir_page_seek has found. */
} QfsDirPage;

/* Drops the entries. The cookies stay valid. */
void qfs_dir_page_clear(QfsDirPage *page);
/* Replaces the page with `entries`, which begin at the position `offset`, and remembers their names
 * on behalf of the user `uid`. Takes ownership of `entries` and `next`. */
void qfs_dir_page_set(QfsDirPage *page, guint64 offset, GPtrArray *entries, char *next, uid_t uid);

typedef enum {
  QFS_SEEK_FOUND,  /* The listing continues at page->at, or ends if that is the page's length. */
  QFS_SEEK_FETCH,  /* The caller must fetch the names after *out_after, and set them as the page. */
  QFS_SEEK_SEARCH, /* The caller must fetch those names, and pass them to qfs_dir_page_search. */
  QFS_SEEK_STALE, /* The name is removed and forgotten, or belongs to another directory or mount. */
} QfsSeek;

/* One request's search of the directory for its position. The owner zeroes it, and frees `after`. */
typedef struct {
  gboolean is_running; /* The latest result of qfs_dir_page_seek was QFS_SEEK_SEARCH. */
  gboolean has_failed;
  char *after; /* The last name that has been examined, or NULL. */
} QfsDirSearch;

/* Finds the position `offset`. Any offset up to QFS_COOKIE_START is the start of the names, for which
 * *out_after is NULL. The caller frees *out_after. */
QfsSeek qfs_dir_page_seek(QfsDirPage *page, guint64 offset, QfsDirSearch *search, char **out_after);
/* Looks for the position `offset` among `entries`, after which the caller seeks again. The arguments are
 * those of qfs_dir_page_set, but the page stays as it is. */
void qfs_dir_page_search(const QfsDirPage *page, guint64 offset, QfsDirSearch *search,
                         GPtrArray *entries, char *next, uid_t uid);
