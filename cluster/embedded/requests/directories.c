/* directories.c - finds directories by number, locks directories for transactions, and builds
 * paths for messages. See directories.h. */
#include "cluster/embedded/requests/directories.h"
#include "cluster/embedded/cache/path_cache.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/reads/read_record.h"
#include "cluster/embedded/requests/list.h"

#include <string.h>

/* The state in c->directories. */
typedef struct QfsDirectories {
  /* For each directory number, how many transactions are creating an entry in that directory,
   * and how many are removing the directory. */
  GHashTable *creating, *removing;
  /* Directory locks (claims) of the one transaction that is moving a directory, or NULL if no
   * directory is being moved. */
  const QfsClaims *moving;
} QfsDirectories;

static gpointer by_number(guint64 number) {
  return (gpointer)(gsize)number;
}

void qfs_directories_init(QfsCoordinator *c) {
  c->directories = g_new0(QfsDirectories, 1);
  c->directories->creating = g_hash_table_new(NULL, NULL);
  c->directories->removing = g_hash_table_new(NULL, NULL);
}

void qfs_directories_clear(QfsCoordinator *c) {
  g_hash_table_unref(c->directories->creating);
  g_hash_table_unref(c->directories->removing);
}

/* ---- Finding a directory by its number ---- */

typedef enum {
  WANTS_DIRECTORY,
  WANTS_FILE, /* The record of a file of any kind. */
  WANTS_LINK, /* One of the hard links to the file. */
} Wanted;

typedef struct {
  guint64 number;
  Wanted wanted;
  /* The cached key that is being tried, or NULL if none is known or the cached key was wrong. */
  char *place;
  /* Keys under which some node has the file, tried from last to first. NULL until the nodes have
   * been asked. */
  GPtrArray *keys;
  gboolean is_partial; /* Some nodes did not reply and may know further keys. */
  QfsFetchDone done;
  gpointer data;
} Search;

static void end(QfsCoordinator *c, Search *search, QfsStatus status, QfsRecord *record) {
  if (record != NULL)
    qfs_path_cache_note_directory(c, record);
  search->done(c, status, record, search->data);
  g_clear_pointer(&search->keys, g_ptr_array_unref);
  g_free(search->place);
  g_free(search);
}

static const char *last_place(const QfsCoordinator *c, const Search *search) {
  return search->number == QFS_ROOT_NUMBER ? "" : qfs_path_cache_find_directory(c, search->number);
}

static gboolean is_wanted(const Search *search, const QfsRecord *record) {
  if (search->number == QFS_ROOT_NUMBER)
    return TRUE;
  return qfs_record_exists(record) && record->number == search->number &&
         qfs_record_is_link(record) == (search->wanted == WANTS_LINK) &&
         (record->kind == QFS_KIND_DIRECTORY || search->wanted != WANTS_DIRECTORY);
}

static void next_key(QfsCoordinator *c, Search *search);

static void fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  Search *search = data;
  if (status != QFS_OK || is_wanted(search, record)) {
    end(c, search, status, record);
    return;
  }
  if (search->place != NULL && g_strcmp0(last_place(c, search), search->place) == 0)
    /* The directory is no longer at its cached location. */
    qfs_path_cache_forget_directory(c, search->number);
  g_clear_pointer(&search->place, g_free);
  next_key(c, search);
}

static void listed(QfsCoordinator *c, QfsStatus status, GPtrArray *records, gboolean is_partial,
                   gpointer data) {
  Search *search = data;
  if (status != QFS_OK) {
    end(c, search, status, NULL);
    return;
  }
  search->keys = g_ptr_array_new_with_free_func(g_free);
  search->is_partial = is_partial;
  for (guint i = 0; i < records->len; i++)
    g_ptr_array_add(search->keys, g_strdup(((const QfsRecord *)records->pdata[i])->key));
  next_key(c, search);
}

static void go_to_place(QfsCoordinator *c, Search *search) {
  search->place = g_strdup(last_place(c, search));
  if (search->place != NULL)
    qfs_fetch_confirmed(c, search->place, fetched, search);
  else
    next_key(c, search);
}

/* Tries the next candidate key. Each key is fetched from its replicas, because the node that
 * listed it may not know yet that the file was removed or moved. */
static void next_key(QfsCoordinator *c, Search *search) {
  if (search->keys == NULL) {
    qfs_list_numbered(c, search->number, listed, search);
  } else if (search->keys->len == 0 && last_place(c, search) != NULL) {
    /* The directory was moved or created during the search, so start over. */
    g_clear_pointer(&search->keys, g_ptr_array_unref);
    go_to_place(c, search);
  } else if (search->keys->len == 0) {
    end(c, search, search->is_partial ? QFS_NO_QUORUM : QFS_OK, NULL);
  } else {
    g_autofree char *key = g_ptr_array_steal_index(search->keys, search->keys->len - 1);
    qfs_fetch_confirmed(c, key, fetched, search);
  }
}

void qfs_directory_fetch(QfsCoordinator *c, guint64 number, QfsFetchDone done, gpointer data) {
  Search *search = g_new(Search, 1);
  *search = (Search){.number = number, .done = done, .data = data};
  go_to_place(c, search);
}

void qfs_numbered_fetch(QfsCoordinator *c, guint64 number, QfsFetchDone done, gpointer data) {
  Search *search = g_new(Search, 1);
  *search = (Search){.number = number, .wanted = WANTS_FILE, .done = done, .data = data};
  go_to_place(c, search);
}

/* ---- Claims, which are the locks that transactions take on directories ---- */

static void count(GHashTable *table, guint64 number, int change) {
  const guint n = GPOINTER_TO_UINT(g_hash_table_lookup(table, by_number(number))) + (guint)change;
  if (n > 0)
    g_hash_table_insert(table, by_number(number), GUINT_TO_POINTER(n));
  else
    g_hash_table_remove(table, by_number(number));
}

gboolean qfs_claim_creating(QfsCoordinator *c, QfsClaims *claims, guint64 number) {
  for (guint i = 0; i < claims->n_creating; i++)
    if (claims->creating_in[i] == number)
      return TRUE;
  if (g_hash_table_contains(c->directories->removing, by_number(number)))
    return FALSE;
  count(c->directories->creating, number, +1);
  g_assert(claims->n_creating < G_N_ELEMENTS(claims->creating_in));
  claims->creating_in[claims->n_creating++] = number;
  return TRUE;
}

gboolean qfs_claim_removing(QfsCoordinator *c, QfsClaims *claims, guint64 number) {
  if (claims->removing == 0) {
    count(c->directories->removing, number, +1);
    claims->removing = number;
  }
  return !g_hash_table_contains(c->directories->creating, by_number(number));
}

gboolean qfs_claim_moving(QfsCoordinator *c, QfsClaims *claims) {
  if (c->directories->moving == NULL)
    c->directories->moving = claims;
  return c->directories->moving == claims;
}

void qfs_claims_end(QfsCoordinator *c, QfsClaims *claims) {
  for (guint i = 0; i < claims->n_creating; i++)
    count(c->directories->creating, claims->creating_in[i], -1);
  if (claims->removing != 0)
    count(c->directories->removing, claims->removing, -1);
  *claims = (QfsClaims){0};
  if (c->directories->moving == claims)
    c->directories->moving = NULL;
}

/* ---- Paths for messages ---- */

typedef struct {
  char *key;
  guint64 number; /* Number of the ancestor directory to fetch next. */
  guint depth;    /* Number of ancestor directories fetched so far. */
  guint pending;  /* Calls of look_above() that have not been handled yet. */
  QfsPathDone done;
  gpointer data;
} PathSearch;

static void look_above(QfsCoordinator *c, PathSearch *search);

static void directory_found(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  PathSearch *search = data;
  search->number = status == QFS_OK && record != NULL ? qfs_key_dir(record->key) : 0;
  look_above(c, search);
}

/* A fetch of a cached directory calls this function again before it returns. The outer call then
 * continues in its loop, so that the stack does not grow with the depth of the tree. */
static void look_above(QfsCoordinator *c, PathSearch *search) {
  if (search->pending++ > 0)
    return;
  while (search->number > QFS_ROOT_NUMBER && search->depth++ < QFS_DEPTH_MAX) {
    qfs_directory_fetch(c, search->number, directory_found, search);
    if (--search->pending == 0)
      return;
  }
  g_autofree char *path = qfs_key_path(c, search->key);
  if (search->done != NULL)
    search->done(c, path, search->data);
  g_free(search->key);
  g_free(search);
}

static void link_found(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  PathSearch *search = data;
  if (status == QFS_OK && record != NULL)
    qfs_path_cache_note_link(c, search->key, record->key);
  directory_found(c, status, record, search);
}

void qfs_key_find_path(QfsCoordinator *c, const char *key, QfsPathDone done, gpointer data) {
  PathSearch *search = g_new(PathSearch, 1);
  *search =
      (PathSearch){.key = g_strdup(key), .number = qfs_key_dir(key), .done = done, .data = data};
  if (!qfs_key_is_in(key, QFS_LINK_DIR)) {
    look_above(c, search);
    return;
  }
  Search *link = g_new(Search, 1);
  *link = (Search){.number = g_ascii_strtoull(qfs_key_name(key), NULL, 10),
                   .wanted = WANTS_LINK,
                   .done = link_found,
                   .data = search};
  next_key(c, link);
}
