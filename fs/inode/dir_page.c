/* dir_page.c - maps positions in listings to names. See dir_page.h. */
#include "fs/inode/dir_page.h"

#include "storage/record/hash.h"
#include "storage/record/record.h"

#include <string.h>

#define BYTES_MAX (16u << 20)
#define OVERHEAD_BYTES 96 /* A Name, the padding of its allocation, and its share of the table. */

typedef struct {
  GQueue names; /* The user's Names. The one that was listed longest ago comes first. */
  gsize bytes;
} User;

typedef struct {
  guint64 cookie; /* First, because it is the hash table key. */
  GList link;     /* Link in User.names of `uid`. */
  /* The user who is charged for the name. If `next_uid` differs, that user has listed it too, and takes it
   * over when the first one loses it. */
  uid_t uid, next_uid;
  char text[];
} Name;

struct QfsCookies {
  guint64 salt; /* Constant. */
  GMutex lock;
  GHashTable *names; /* Set of Names, which it owns. */
  GHashTable *users; /* Maps a uid to its User, who has at least one name. */
  gsize bytes;
};

QfsCookies *qfs_cookies_new(void) {
  QfsCookies *cookies = g_new0(QfsCookies, 1);
  g_mutex_init(&cookies->lock);
  cookies->salt = qfs_salted_hash(g_random_int(), "/");
  cookies->names = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
  cookies->users = g_hash_table_new_full(NULL, NULL, NULL, g_free);
  return cookies;
}

void qfs_cookies_free(QfsCookies *cookies) {
  g_hash_table_unref(cookies->names);
  g_hash_table_unref(cookies->users);
  g_mutex_clear(&cookies->lock);
  g_free(cookies);
}

/* ---- The cache of names ---- */

static guint64 cookie_of(const QfsDirPage *page, const char *name) {
  return G_GUINT64_CONSTANT(1) << 62 | qfs_salted_hash(page->cookies->salt ^ page->dir, name) >> 2;
}

static gsize bytes_of(const Name *name) {
  return OVERHEAD_BYTES + strlen(name->text);
}

static void charge_locked(QfsCookies *cookies, Name *name, uid_t uid) {
  User *user = g_hash_table_lookup(cookies->users, GUINT_TO_POINTER(uid));
  if (user == NULL)
    g_hash_table_insert(cookies->users, GUINT_TO_POINTER(uid), user = g_new0(User, 1));
  name->uid = name->next_uid = uid;
  g_queue_push_tail_link(&user->names, &name->link);
  user->bytes += bytes_of(name);
  cookies->bytes += bytes_of(name);
}

static void forget_one_locked(QfsCookies *cookies) {
  GHashTableIter iter;
  gpointer user;
  User *largest = NULL;
  for (g_hash_table_iter_init(&iter, cookies->users); g_hash_table_iter_next(&iter, NULL, &user);)
    if (largest == NULL || ((User *)user)->bytes > largest->bytes)
      largest = user;
  g_assert(largest != NULL);
  Name *name = g_queue_pop_head_link(&largest->names)->data;
  cookies->bytes -= bytes_of(name);
  if ((largest->bytes -= bytes_of(name)) == 0)
    g_hash_table_remove(cookies->users, GUINT_TO_POINTER(name->uid));
  if (name->next_uid != name->uid)
    charge_locked(cookies, name, name->next_uid);
  else
    g_hash_table_remove(cookies->names, name);
}

static void remember_locked(QfsCookies *cookies, guint64 cookie, const char *text, uid_t uid) {
  Name *name = g_hash_table_lookup(cookies->names, &cookie);
  if (name != NULL && name->uid != uid) {
    name->next_uid = uid;
  } else if (name != NULL) {
    User *user = g_hash_table_lookup(cookies->users, GUINT_TO_POINTER(uid));
    g_queue_unlink(&user->names, &name->link);
    g_queue_push_tail_link(&user->names, &name->link);
  } else {
    const gsize length = strlen(text);
    while (cookies->bytes + OVERHEAD_BYTES + length > BYTES_MAX)
      forget_one_locked(cookies);
    name = g_malloc(sizeof *name + length + 1);
    *name = (Name){.cookie = cookie, .link.data = name};
    memcpy(name->text, text, length + 1);
    g_hash_table_add(cookies->names, name);
    charge_locked(cookies, name, uid);
  }
}

/* Returns a copy of the name that `cookie` stands for in the page's directory, or NULL. */
static char *recall(const QfsDirPage *page, guint64 cookie) {
  g_autoptr(GMutexLocker) locker = g_mutex_locker_new(&page->cookies->lock);
  const Name *name = g_hash_table_lookup(page->cookies->names, &cookie);
  return name != NULL && cookie_of(page, name->text) == cookie ? g_strdup(name->text) : NULL;
}

/* ---- Pages ---- */

static const char *name_at(const GPtrArray *entries, guint i) {
  return qfs_key_name(((const QfsRecord *)entries->pdata[i])->key);
}

void qfs_dir_page_clear(QfsDirPage *page) {
  g_clear_pointer(&page->entries, g_ptr_array_unref);
  g_clear_pointer(&page->positions, g_array_unref);
  g_clear_pointer(&page->next, g_free);
}

void qfs_dir_page_set(QfsDirPage *page, guint64 offset, GPtrArray *entries, char *next, uid_t uid) {
  qfs_dir_page_clear(page);
  page->entries = entries;
  page->positions = g_array_set_size(g_array_new(FALSE, FALSE, sizeof(guint64)), entries->len);
  page->next = next;
  page->from = MAX(offset, QFS_COOKIE_START);
  page->at = 0;
  g_autoptr(GMutexLocker) locker = g_mutex_locker_new(&page->cookies->lock);
  for (guint i = 0; i < entries->len; i++) {
    const char *name = name_at(entries, i);
    g_array_index(page->positions, guint64, i) = cookie_of(page, name);
    remember_locked(page->cookies, g_array_index(page->positions, guint64, i), name, uid);
  }
}

QfsSeek qfs_dir_page_seek(QfsDirPage *page, guint64 offset, QfsDirSearch *search,
                          char **out_after) {
  offset = MAX(offset, QFS_COOKIE_START);
  *out_after = NULL;
  search->is_running = FALSE;
  /* A reader that goes back may have removed the names that follow, so it gets a new page. */
  for (guint at = page->at; page->entries != NULL && at <= page->entries->len; at++) {
    if (offset != (at == 0 ? page->from : g_array_index(page->positions, guint64, at - 1)))
      continue;
    if (at == page->entries->len && page->next != NULL) {
      *out_after = g_strdup(page->next);
      return QFS_SEEK_FETCH;
    }
    page->at = at;
    return QFS_SEEK_FOUND;
  }
  if (offset == QFS_COOKIE_START || (*out_after = recall(page, offset)) != NULL)
    return QFS_SEEK_FETCH;
  if (search->has_failed)
    return QFS_SEEK_STALE;
  search->is_running = TRUE;
  *out_after = g_strdup(search->after);
  return QFS_SEEK_SEARCH;
}

void qfs_dir_page_search(const QfsDirPage *page, guint64 offset, QfsDirSearch *search,
                         GPtrArray *entries, char *next, uid_t uid) {
  guint i = 0;
  while (i < entries->len && cookie_of(page, name_at(entries, i)) != offset)
    i++;
  if (i < entries->len) {
    g_autoptr(GMutexLocker) locker = g_mutex_locker_new(&page->cookies->lock);
    remember_locked(page->cookies, offset, name_at(entries, i), uid);
    g_free(next);
  } else {
    g_free(search->after);
    search->after = next;
    search->has_failed = next == NULL;
  }
  g_ptr_array_unref(entries);
}
