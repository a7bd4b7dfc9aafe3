/* dir_page.c - maps positions in listings to names. See dir_page.h. */
#include "fs/inode/dir_page.h"

#include "storage/record/record.h"

#include <string.h>

#define BYTES_MAX (16u << 20)
#define OVERHEAD_BYTES 192 /* A Names struct, its tree node, and possibly a User. */

typedef struct {
  GQueue pages; /* The user's Names, oldest first. */
  gsize bytes;
} User;

/* The names of one page. */
typedef struct {
  guint64 base, dir;
  guint count;
  gsize bytes;
  GList link;  /* Link in User.pages. */
  char text[]; /* Each name ends with a zero byte. */
} Names;

struct QfsCookies {
  GMutex lock;
  guint64 next;
  GTree *pages;      /* Maps Names.base to the Names, which it owns. */
  GHashTable *users; /* Maps a uid to its User, who has at least one page. */
  gsize bytes;
};

/* With this order, the lower bound of a cookie is the page that may contain it. */
static int descending(gconstpointer a, gconstpointer b, gpointer unused) {
  const guint64 x = *(const guint64 *)a, y = *(const guint64 *)b;
  return (x < y) - (x > y);
}

QfsCookies *qfs_cookies_new(void) {
  QfsCookies *cookies = g_new0(QfsCookies, 1);
  g_mutex_init(&cookies->lock);
  cookies->next = G_GUINT64_CONSTANT(1) << 62 | (guint64)g_random_int() << 29 | g_random_int() >> 3;
  cookies->pages = g_tree_new_full(descending, NULL, NULL, g_free);
  cookies->users = g_hash_table_new_full(NULL, NULL, NULL, g_free);
  return cookies;
}

void qfs_cookies_free(QfsCookies *cookies) {
  g_tree_unref(cookies->pages);
  g_hash_table_unref(cookies->users);
  g_mutex_clear(&cookies->lock);
  g_free(cookies);
}

static void forget_one_locked(QfsCookies *cookies) {
  GHashTableIter iter;
  gpointer uid, user, largest_uid = NULL;
  User *largest = NULL;
  for (g_hash_table_iter_init(&iter, cookies->users); g_hash_table_iter_next(&iter, &uid, &user);)
    if (largest == NULL || ((User *)user)->bytes > largest->bytes) {
      largest = user;
      largest_uid = uid;
    }
  g_assert(largest != NULL);
  const Names *names = g_queue_pop_head_link(&largest->pages)->data;
  cookies->bytes -= names->bytes;
  if ((largest->bytes -= names->bytes) == 0)
    g_hash_table_remove(cookies->users, largest_uid);
  g_tree_remove(cookies->pages, &names->base);
}

/* Remembers the names of a page that is not empty, and returns the cookie of the first. */
static guint64 remember(const QfsDirPage *page, uid_t uid) {
  QfsCookies *cookies = page->cookies;
  QfsRecord *const *records = (QfsRecord **)page->entries->pdata;
  gsize len = 0;
  for (guint i = 0; i < page->entries->len; i++)
    len += strlen(qfs_key_name(records[i]->key)) + 1;
  Names *names = g_malloc(sizeof *names + len);
  *names = (Names){.dir = page->dir, .bytes = OVERHEAD_BYTES + len, .link.data = names};
  for (char *to = names->text; names->count < page->entries->len; names->count++)
    to = g_stpcpy(to, qfs_key_name(records[names->count]->key)) + 1;

  g_autoptr(GMutexLocker) locker = g_mutex_locker_new(&cookies->lock);
  for (cookies->bytes += names->bytes; cookies->bytes > MAX(BYTES_MAX, names->bytes);)
    forget_one_locked(cookies);
  User *user = g_hash_table_lookup(cookies->users, GUINT_TO_POINTER(uid));
  if (user == NULL)
    g_hash_table_insert(cookies->users, GUINT_TO_POINTER(uid), user = g_new0(User, 1));
  user->bytes += names->bytes;
  g_queue_push_tail_link(&user->pages, &names->link);
  names->base = cookies->next;
  cookies->next += names->count;
  g_tree_insert(cookies->pages, &names->base, names);
  return names->base;
}

/* Returns a copy of the name that `cookie` stands for in the page's directory, or NULL. */
static char *recall(const QfsDirPage *page, guint64 cookie) {
  g_autoptr(GMutexLocker) locker = g_mutex_locker_new(&page->cookies->lock);
  GTreeNode *node = g_tree_lower_bound(page->cookies->pages, &cookie);
  const Names *names = node != NULL ? g_tree_node_value(node) : NULL;
  if (names == NULL || names->dir != page->dir || cookie - names->base >= names->count)
    return NULL;
  const char *name = names->text;
  for (guint64 at = names->base; at < cookie; at++)
    name += strlen(name) + 1;
  return g_strdup(name);
}

void qfs_dir_page_clear(QfsDirPage *page) {
  g_clear_pointer(&page->entries, g_ptr_array_unref);
  g_clear_pointer(&page->next, g_free);
}

void qfs_dir_page_set(QfsDirPage *page, guint64 offset, GPtrArray *entries, char *next, uid_t uid) {
  qfs_dir_page_clear(page);
  page->entries = entries;
  page->next = next;
  page->from = MAX(offset, QFS_COOKIE_START);
  page->base = entries->len > 0 ? remember(page, uid) : 0;
  page->at = 0;
}

QfsSeek qfs_dir_page_seek(QfsDirPage *page, guint64 offset, char **out_after) {
  offset = MAX(offset, QFS_COOKIE_START);
  *out_after = NULL;
  if (page->entries != NULL && (offset == page->from || offset - page->base < page->entries->len)) {
    const guint at = offset == page->from ? 0 : (guint)(offset - page->base) + 1;
    if (at == page->entries->len && page->next != NULL) {
      *out_after = g_strdup(page->next);
      return QFS_SEEK_FETCH;
    }
    /* A reader that goes back may have removed the names that follow, so it gets a new page. */
    if (at >= page->at) {
      page->at = at;
      return QFS_SEEK_FOUND;
    }
  }
  if (offset != QFS_COOKIE_START && (*out_after = recall(page, offset)) == NULL)
    return QFS_SEEK_STALE;
  return QFS_SEEK_FETCH;
}
