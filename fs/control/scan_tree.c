/* scan_tree.c - walks a tree for a scan, one page of a directory at a time. See scan_private.h.
 *
 * Over etcd, a round trip for each small directory would take most of the time. The pages that the walk
 * knows of but has not listed therefore wait in the order in which it will need them, and each request
 * offers the engine the next ones too.
 */
#include "fs/control/scan_private.h"

#include <errno.h>
#include <fnmatch.h>
#include <string.h>
#include <unistd.h>

#define PAGE_ENTRIES 4096
/* The smallest limit of a page that is listed in advance, and the sum of those limits in one request. */
#define AHEAD_ENTRIES_MIN 16
#define AHEAD_ENTRIES 4096
/* No page is listed in advance while the walk takes more memory than this. */
#define AHEAD_BYTES (4u << 20)

typedef struct Page Page;
struct Page {
  guint64 dir;
  gsize path_len;     /* The length of the directory's relative path. */
  char *after;        /* NULL for the first page of a directory. */
  guint n_before;     /* The number of entries in the directory's earlier pages. */
  GPtrArray *entries; /* NULL until the page is listed. Those before `at` have been taken out. */
  guint at;
  GQueue below; /* The first pages of the remaining subdirectories that can be walked. */
  Page *next;   /* The next page of the directory, or NULL. */
  GList link;   /* In `unlisted` or `listed`, which own the page. */
};

struct ScanTree {
  const ScanSource *source;
  GQueue stack; /* The current page of each directory, from the top of the tree downwards. */
  GQueue unlisted, listed;
  GString *path;
  gsize bytes;
  guint usual_entries; /* The size of the last directory whose listing has ended. */
};

static Page *page_new(ScanTree *tree, GList *before, guint64 dir, gsize path_len) {
  Page *page = g_new(Page, 1);
  *page = (Page){.dir = dir, .path_len = path_len, .link.data = page};
  g_queue_insert_before_link(&tree->unlisted, before, &page->link);
  tree->bytes += sizeof *page;
  return page;
}

static void page_free(ScanTree *tree, Page *page) {
  g_queue_unlink(page->entries != NULL ? &tree->listed : &tree->unlisted, &page->link);
  g_clear_pointer(&page->entries, g_ptr_array_unref);
  g_queue_clear(&page->below);
  g_free(page->after);
  tree->bytes -= sizeof *page;
  g_free(page);
}

ScanTree *scan_tree_new(const ScanSource *source, const QfsRecord *dir) {
  ScanTree *tree = g_new(ScanTree, 1);
  *tree = (ScanTree){.source = source, .path = g_string_new(NULL)};
  g_queue_push_tail(&tree->stack,
                    page_new(tree, NULL, *dir->key == '\0' ? QFS_ROOT_NUMBER : dir->number, 0));
  return tree;
}

void scan_tree_free(ScanTree *tree) {
  while (tree->listed.head != NULL)
    page_free(tree, tree->listed.head->data);
  while (tree->unlisted.head != NULL)
    page_free(tree, tree->unlisted.head->data);
  g_queue_clear(&tree->stack);
  g_string_free(tree->path, TRUE);
  g_free(tree);
}

const GString *scan_tree_path(const ScanTree *tree) {
  return tree->path;
}

gsize scan_tree_bytes(const ScanTree *tree) {
  return tree->bytes;
}

int scan_tree_check(const ScanSource *source, const QfsRecord *dir, gsize path_len) {
  if (dir->is_placeholder)
    return EIO;
  if (!qfs_access_permits(dir, &source->caller, R_OK) ||
      !qfs_access_permits(dir, &source->caller, X_OK))
    return EACCES;
  return path_len >= QFS_PATH_MAX ? ENAMETOOLONG : 0;
}

gboolean scan_is_excluded(const ScanSource *source, const QfsRecord *entry) {
  const char *pattern = source->patterns;
  for (guint i = 0; i < source->n_patterns; i++, pattern += strlen(pattern) + 1)
    if (fnmatch(pattern, qfs_key_name(entry->key), 0) == 0)
      return TRUE;
  return FALSE;
}

static gsize path_len_of(const Page *page, const QfsRecord *entry) {
  return page->path_len + (page->path_len > 0) + strlen(qfs_key_name(entry->key));
}

static gboolean is_walked(const ScanTree *tree, const Page *page, const QfsRecord *entry) {
  return entry->kind == QFS_KIND_DIRECTORY && !scan_is_excluded(tree->source, entry) &&
         scan_tree_check(tree->source, entry, path_len_of(page, entry)) == 0;
}

/* ---- Listing ---- */

static QfsRequest *request_for(const ScanTree *tree, const Page *page, guint limit) {
  g_autofree char *dir = qfs_dir_text(page->dir);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, dir, NULL, NULL);
  request->flags.list = tree->source->is_view ? QFS_LIST_VALUES : 0;
  request->list.after = g_strdup(page->after);
  request->list.limit = limit;
  return request;
}

/* Returns requests for the pages that follow the first unlisted one. Their limits assume that a
 * directory is about as large as the last one. */
static GPtrArray *requests_ahead(const ScanTree *tree) {
  GPtrArray *others = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_request_free);
  guint entries = 0;
  for (const GList *link = tree->unlisted.head->next;
       link != NULL && others->len < QFS_LIST_OTHERS_MAX; link = link->next) {
    const Page *page = link->data;
    const guint limit =
        MAX(AHEAD_ENTRIES_MIN, MAX(tree->usual_entries * 3 / 2, page->n_before * 4));
    entries += limit;
    if (entries > AHEAD_ENTRIES)
      break;
    g_ptr_array_add(others, request_for(tree, page, limit));
  }
  return others;
}

/* Takes ownership of `entries`. The pages that they lead to take the place of `page` in `unlisted`. */
static void fill(ScanTree *tree, Page *page, GPtrArray *entries, gboolean more) {
  page->entries = entries;
  for (guint i = 0; i < entries->len; i++) {
    const QfsRecord *entry = entries->pdata[i];
    tree->bytes += qfs_record_memory(entry);
    if (is_walked(tree, page, entry))
      g_queue_push_tail(&page->below,
                        page_new(tree, &page->link, entry->number, path_len_of(page, entry)));
  }
  if (more) {
    const QfsRecord *last = entries->pdata[entries->len - 1];
    page->next = page_new(tree, &page->link, page->dir, page->path_len);
    page->next->after = g_strdup(qfs_key_name(last->key));
    page->next->n_before = page->n_before + entries->len;
  } else {
    tree->usual_entries = page->n_before + entries->len;
  }
  g_queue_unlink(&tree->unlisted, &page->link);
  g_queue_push_tail_link(&tree->listed, &page->link);
}

void scan_tree_take(ScanTree *tree, QfsRequest *list) {
  GList *link = tree->unlisted.head;
  if (list->status != QFS_OK) {
    fill(tree, link->data, g_ptr_array_new(), FALSE);
    return;
  }
  const GPtrArray *others = list->list.others;
  for (guint i = 0; i <= (others != NULL ? others->len : 0); i++) {
    QfsListRequest *result = i == 0 ? &list->list : &((QfsRequest *)others->pdata[i - 1])->list;
    Page *page = link->data;
    link = link->next;
    if (result->entries != NULL)
      fill(tree, page, g_steal_pointer(&result->entries), result->more);
  }
}

/* ---- Walking ---- */

static QfsRecord *take_entry(ScanTree *tree, Page *page) {
  QfsRecord *entry = g_steal_pointer(&page->entries->pdata[page->at]);
  page->at++;
  tree->bytes -= qfs_record_memory(entry);
  if (page->path_len > 0)
    g_string_append_c(tree->path, '/');
  g_string_append(tree->path, qfs_key_name(entry->key));
  if (is_walked(tree, page, entry))
    g_queue_push_tail(&tree->stack, g_queue_pop_head(&page->below));
  return entry;
}

QfsRecord *scan_tree_next(ScanTree *tree, QfsRequest **out_list) {
  for (Page *page; (page = g_queue_peek_tail(&tree->stack)) != NULL;) {
    g_string_truncate(tree->path, page->path_len);
    if (page->entries == NULL) {
      g_assert(&page->link == tree->unlisted.head);
      *out_list = request_for(tree, page, PAGE_ENTRIES);
      if (qfs_engine_is_multihost(tree->source->engine) && tree->bytes < AHEAD_BYTES)
        (*out_list)->list.others = requests_ahead(tree);
      return NULL;
    }
    if (page->at < page->entries->len)
      return take_entry(tree, page);
    g_queue_pop_tail(&tree->stack);
    if (page->next != NULL)
      g_queue_push_tail(&tree->stack, page->next);
    page_free(tree, page);
  }
  return NULL;
}
