/* diff.c - reads both versions of each changed name, and pairs them. See diff.h. */
#include "fs/cli/history/common/diff.h"

#include "fs/cli/client/key.h"
#include "fs/cli/client/rpc.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/history/common/compare.h"
#include "storage/record/hash.h"
#include "storage/record/opening.h"

#include <errno.h>
#include <string.h>

/* A name in one of the two states. */
typedef struct Name Name;
struct Name {
  char *key, *path;
  QfsRecord *file; /* Its `tail` is the result of identify_data. */
  Name *partner;   /* The corresponding name in the other state, or NULL. */
  Name *next_link; /* Another name of the same file, or NULL. */
};

typedef struct {
  QfsDiffState state;
  GPtrArray *names;
  GHashTable *by_key, *by_number; /* Both map to Names. */
} Side;

typedef struct {
  const CliHistory *history;
  CliRpc *rpc;
  Side from, to;
  GArray *changes; /* NULL if only the touched names are wanted, and no error is to be printed. */
  int status;
} Diff;

static gboolean is_directory(const Name *name) {
  return name->file->kind == QFS_KIND_DIRECTORY;
}

/* Returns TRUE if `path` is at or below a path that is compared, or with `or_above`, above one. */
static gboolean concerns(const Diff *diff, const char *path, gboolean or_above) {
  char *only[] = {diff->history->key, NULL};
  for (char **top = diff->history->keys != NULL ? diff->history->keys : only; *top != NULL; top++)
    if (cli_is_within(path, *top) || (or_above && cli_is_within(*top, path)))
      return TRUE;
  return FALSE;
}

static void fail_at(Diff *diff, const char *path, int error) {
  g_autofree char *whole = g_build_filename(diff->history->root, path, NULL);
  diff->status =
      diff->changes != NULL ? cli_history_fail_reading(diff->history, whole, error) : CLI_FAILED;
}

/* ---- Reading the names ---- */

static void name_free(gpointer data) {
  Name *name = data;
  g_free(name->key);
  g_free(name->path);
  qfs_record_unref(name->file);
  g_free(name);
}

static Side side_new(QfsDiffState state) {
  return (Side){state, g_ptr_array_new_with_free_func(name_free),
                g_hash_table_new(qfs_str_hash, g_str_equal),
                g_hash_table_new(g_int64_hash, g_int64_equal)};
}

static void side_clear(Side *side) {
  g_hash_table_unref(side->by_key);
  g_hash_table_unref(side->by_number);
  g_ptr_array_unref(side->names);
}

/* Returns a hash of a file's inline data and of the identity of its chunks. Unlike the record's digest,
 * it cannot be forged. */
static GBytes *identify_data(const QfsRecord *file, GBytes *chunks) {
  g_autofree char *of_tail = g_compute_checksum_for_bytes(G_CHECKSUM_SHA256, file->tail),
                  *of_chunks = g_compute_checksum_for_bytes(G_CHECKSUM_SHA256, chunks);
  char *identity = g_strconcat(of_tail, of_chunks, NULL);
  return g_bytes_new_take(identity, strlen(identity));
}

/* Sends a LOOK request. Returns 0, also if *out is NULL because there is no file, or an errno value. */
static int request_record(Diff *diff, QfsRpcMessage request, QfsRecord **out) {
  g_autoptr(GError) error = NULL;
  request.verb = QFS_VERB_LOOK;
  g_autoptr(QfsRpcMessage) answer = cli_rpc_call(diff->rpc, &request, &error);
  *out = answer != NULL ? qfs_record_ref(answer->records->pdata[0]) : NULL;
  if (*out != NULL)
    qfs_set_bytes(&(*out)->tail, identify_data(*out, answer->data));
  return answer != NULL || error->code == ENOENT ? 0 : error->code;
}

static void add_name(Side *side, const char *key, QfsRecord *file) {
  if (file == NULL)
    return;
  Name *name = g_new(Name, 1);
  *name = (Name){.key = g_strdup(key),
                 .file = qfs_record_ref(file),
                 .next_link = g_hash_table_lookup(side->by_number, &file->number)};
  g_ptr_array_add(side->names, name);
  g_hash_table_insert(side->by_key, name->key, name);
  g_hash_table_insert(side->by_number, &file->number, name);
}

/* Reads `key` in both states, unless that has been done. Returns 0 or an errno value. */
static int read_name(Diff *diff, const char *key) {
  g_autoptr(QfsRecord) before = NULL, after = NULL;
  if (g_hash_table_contains(diff->from.by_key, key) || g_hash_table_contains(diff->to.by_key, key))
    return 0;
  int error = request_record(
      diff, (QfsRpcMessage){.key = (char *)key, .find.snapshot = diff->from.state.id}, &before);
  if (error == 0)
    error = request_record(
        diff, (QfsRpcMessage){.key = (char *)key, .find.snapshot = diff->to.state.id}, &after);
  /* The root always exists, although it has no record until its first change. */
  if (error == 0 && (key[0] != '\0' || (before != NULL && after != NULL))) {
    add_name(&diff->from, key, before);
    add_name(&diff->to, key, after);
  }
  return error;
}

typedef struct {
  Diff *diff;
  const Side *side;
  int error;
} PathSearch;

/* A directory that is not among the changed names is where it is now. */
static const char *key_of_directory(guint64 number, gconstpointer data) {
  PathSearch *search = (PathSearch *)data;
  g_autoptr(QfsRecord) now = NULL;
  if (!g_hash_table_contains(search->side->by_number, &number))
    search->error = request_record(search->diff, (QfsRpcMessage){.find.number = number}, &now);
  if (now != NULL)
    search->error = read_name(search->diff, now->key);
  const Name *directory = g_hash_table_lookup(search->side->by_number, &number);
  if (directory == NULL && search->error == 0)
    search->error = EAGAIN;
  return directory != NULL ? directory->key : NULL;
}

static char *path_of(Diff *diff, const Side *side, const char *key, int *out_error) {
  PathSearch search = {diff, side, 0};
  char *path = qfs_key_to_path(key, key_of_directory, &search);
  *out_error = search.error;
  return path;
}

/* Returns 0, or an errno value if no comparison is possible. */
static int read_names(Diff *diff, GBytes *keys) {
  gsize size;
  const char *all = g_bytes_get_data(keys, &size);
  int error = size > 0 && all[size - 1] != '\0' ? EPROTO : 0;
  for (gsize at = 0; at < size && error == 0; at += strlen(all + at) + 1) {
    cli_progress_set(at, size);
    if ((error = read_name(diff, all + at)) == EIO) {
      g_autofree char *path = path_of(diff, &diff->to, all + at, &error);
      fail_at(diff, path, EIO);
      error = 0;
    }
  }
  cli_progress_set(0, 0);
  /* Finding a path can add directories to both sides. */
  for (guint i = 0, k = 0; error == 0 && (i < diff->from.names->len || k < diff->to.names->len);) {
    const Side *side = i < diff->from.names->len ? &diff->from : &diff->to;
    Name *name = side->names->pdata[side == &diff->from ? i++ : k++];
    name->path = path_of(diff, side, name->key, &error);
  }
  return error;
}

/* ---- Pairing the names ---- */

static void pair(Name *before, Name *after) {
  before->partner = after;
  after->partner = before;
}

/* Returns the name that is in the place of `before`, following its directory, or NULL. */
static Name *successor_of(const Diff *diff, const Name *before) {
  const guint64 number = qfs_key_dir(before->key);
  const Name *parent = g_hash_table_lookup(diff->from.by_number, &number);
  if (parent == NULL || parent->partner == NULL)
    return g_hash_table_lookup(diff->to.by_key, before->key);
  g_autofree char *key = qfs_key_in(parent->partner->file->number, qfs_key_name(before->key));
  return g_hash_table_lookup(diff->to.by_key, key);
}

static gint by_path(gconstpointer a, gconstpointer b) {
  return strcmp((*(Name *const *)a)->path, (*(Name *const *)b)->path);
}

/* Pairs the files that have stayed, then those that have moved, and then those that were replaced. */
static void pair_names(Diff *diff) {
  GPtrArray *names = diff->from.names;
  g_ptr_array_sort(names, by_path); /* A directory is paired before its entries. */
  for (guint i = 0; i < names->len; i++) {
    Name *before = names->pdata[i], *after = g_hash_table_lookup(diff->to.by_key, before->key);
    if (after != NULL && after->file->number == before->file->number)
      pair(before, after);
  }
  for (guint i = 0; i < names->len; i++) {
    /* Several hard links that have moved are paired in the order of their paths, as `restore` does. */
    Name *before = names->pdata[i], *first = NULL,
         *after = g_hash_table_lookup(diff->to.by_number, &before->file->number);
    for (; before->partner == NULL && after != NULL; after = after->next_link)
      if (after->partner == NULL && (first == NULL || strcmp(after->path, first->path) < 0))
        first = after;
    if (first != NULL)
      pair(before, first);
  }
  for (guint i = 0; i < names->len; i++) {
    Name *before = names->pdata[i],
         *after = before->partner == NULL ? successor_of(diff, before) : NULL;
    if (after != NULL && after->partner == NULL && is_directory(before) == is_directory(after))
      pair(before, after);
  }
}

/* ---- Listing the changes ---- */

static gboolean content_differs(const Diff *diff, const Name *before, const Name *after) {
  const QfsRecord *a = before->file, *b = after->file;
  if ((a->attr.mode & S_IFMT) != (b->attr.mode & S_IFMT) || a->attr.size != b->attr.size)
    return TRUE;
  if (a->kind == QFS_KIND_SPECIAL || a->kind == QFS_KIND_DIRECTORY)
    return a->kind == QFS_KIND_SPECIAL && a->attr.rdev != b->attr.rdev;
  if (a->digest == b->digest && a->tail_offset == b->tail_offset && g_bytes_equal(a->tail, b->tail))
    return FALSE;
  /* The digest also depends on how the bytes were written. A large file that was updated in place
   * is not read, however, because the cost would not follow the size of the change. */
  if (a->digest != b->digest && a->number == b->number && a->attr.size > QFS_COPY_PIECE)
    return TRUE;
  g_auto(CliFile) x = cli_file_find(diff->from.state.root, before->path),
                  y = cli_file_find(diff->to.state.root, after->path);
  return x.error != 0 || y.error != 0 || cli_file_compare(&x, &y) == QFS_CONTENT_DIFFERS;
}

static gboolean attributes_differ(const QfsRecord *a, const QfsRecord *b) {
  return a->attr.mode != b->attr.mode || a->attr.uid != b->attr.uid || a->attr.gid != b->attr.gid ||
         !qfs_xattrs_equal_but_openings(a, b) ||
         (a->kind != QFS_KIND_DIRECTORY && a->attr.mtime_ns != b->attr.mtime_ns);
}

static void add_change(Diff *diff, QfsDiffKind kind, const Name *before, const Name *after) {
  const QfsDiffChange change = {kind, before != NULL ? g_strdup(before->path) : NULL,
                                after != NULL ? g_strdup(after->path) : NULL,
                                is_directory(before != NULL ? before : after),
                                after != NULL ? after->file->attr.btime_ns : 0};
  g_array_append_val(diff->changes, change);
}

static void compare_pair(Diff *diff, const Name *before, const Name *after) {
  const gboolean is_inside =
      concerns(diff, before->path, FALSE) || concerns(diff, after->path, FALSE);
  if (successor_of(diff, before) != after &&
      (concerns(diff, before->path, TRUE) || concerns(diff, after->path, TRUE)))
    add_change(diff, QFS_DIFF_RENAMED, before, after);
  if (is_inside && content_differs(diff, before, after))
    add_change(diff, QFS_DIFF_CHANGED, before, after);
  else if (is_inside && attributes_differ(before->file, after->file))
    add_change(diff, QFS_DIFF_ATTRIBUTES, before, after);
}

static gint change_order(gconstpointer a, gconstpointer b) {
  const QfsDiffChange *x = a, *y = b;
  const int order = strcmp(x->to != NULL ? x->to : x->from, y->to != NULL ? y->to : y->from);
  return order != 0 ? order : (int)x->kind - (int)y->kind;
}

static void list_changes(Diff *diff) {
  pair_names(diff);
  for (guint i = 0; i < diff->from.names->len; i++) {
    const Name *before = diff->from.names->pdata[i];
    if (before->partner != NULL)
      compare_pair(diff, before, before->partner);
    else if (concerns(diff, before->path, FALSE))
      add_change(diff, QFS_DIFF_REMOVED, before, NULL);
  }
  for (guint i = 0; i < diff->to.names->len; i++) {
    const Name *after = diff->to.names->pdata[i];
    if (after->partner == NULL && concerns(diff, after->path, FALSE))
      add_change(diff, QFS_DIFF_ADDED, NULL, after);
  }
  g_array_sort(diff->changes, change_order);
}

static void change_clear(gpointer change) {
  g_free(((QfsDiffChange *)change)->from);
  g_free(((QfsDiffChange *)change)->to);
}

static QfsRpcMessage *request_changes(CliRpc *rpc, QfsDiffState from, QfsDiffState to,
                                      gboolean is_quick, GError **error) {
  const gboolean is_forwards = to.id == 0 || (from.id != 0 && from.id <= to.id);
  const QfsRpcMessage request = {.verb = QFS_VERB_CHANGES,
                                 .changes.from = is_forwards ? from.id : to.id,
                                 .changes.until = is_forwards ? to.id : from.id,
                                 .changes.is_quick = is_quick};
  return rpc != NULL ? cli_rpc_call(rpc, &request, error) : NULL;
}

struct QfsTouched {
  GHashTable *names; /* Maps the path of a directory, in either state, to a set of its names. */
  /* For each state, maps the paths of the changed directories and of those above any change to their
   * numbers. */
  GHashTable *from_numbers, *to_numbers;
};

void qfs_touched_free(QfsTouched *touched) {
  g_hash_table_unref(touched->names);
  g_hash_table_unref(touched->from_numbers);
  g_hash_table_unref(touched->to_numbers);
  g_free(touched);
}

/* Adds the path that `key` has on one side, and its ancestors. Returns 0 or an errno value. */
static int touch(Diff *diff, const Side *side, const char *key, GHashTable *touched) {
  int error;
  g_autofree char *path = path_of(diff, side, key, &error);
  for (char *slash = path; error == 0 && slash != NULL && *path != '\0';) {
    if ((slash = strrchr(path, '/')) != NULL)
      *slash = '\0';
    const char *dir = slash != NULL ? path : "";
    GHashTable *names = g_hash_table_lookup(touched, dir);
    if (names == NULL)
      g_hash_table_insert(touched, g_strdup(dir),
                          names = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL));
    g_hash_table_add(names, g_strdup(slash != NULL ? slash + 1 : path));
  }
  return error == EAGAIN ? 0 : error; /* The key's directory does not exist on this side. */
}

static GHashTable *numbers_of(const Side *side) {
  GHashTable *numbers = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  for (guint i = 0; i < side->names->len; i++) {
    const Name *name = side->names->pdata[i];
    if (is_directory(name) && name->path != NULL)
      g_hash_table_insert(numbers, g_strdup(name->path), GSIZE_TO_POINTER(name->file->number));
  }
  return numbers;
}

static guint count_keys(GBytes *keys) {
  gsize size;
  const char *all = g_bytes_get_data(keys, &size);
  guint n = 0;
  for (gsize at = 0; at < size; at++)
    n += all[at] == '\0';
  return n;
}

QfsTouched *qfs_diff_touched(const CliHistory *history, QfsDiffState from, QfsDiffState to,
                             guint few) {
  g_autoptr(GError) failure = NULL;
  g_autoptr(CliRpc) rpc = cli_rpc_open(history->store, CLI_RPC_RECORDS, &failure);
  g_autoptr(QfsRpcMessage) found = request_changes(rpc, from, to, few != 0, &failure);
  if (found == NULL || found->changes.is_incomplete || found->changes.truncations != 0 ||
      (few != 0 && count_keys(found->data) > few))
    return NULL;
  Diff diff = {history, rpc, side_new(from), side_new(to), NULL, CLI_OK};
  gsize size;
  const char *all = g_bytes_get_data(found->data, &size);
  int error = read_names(&diff, found->data);
  QfsTouched *touched = g_new(QfsTouched, 1);
  *touched = (QfsTouched){
      g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, (GDestroyNotify)g_hash_table_unref),
      numbers_of(&diff.from), numbers_of(&diff.to)};
  for (gsize at = 0; at < size && error == 0; at += strlen(all + at) + 1)
    if ((error = touch(&diff, &diff.from, all + at, touched->names)) == 0)
      error = touch(&diff, &diff.to, all + at, touched->names);
  side_clear(&diff.from);
  side_clear(&diff.to);
  if (error != 0 || diff.status != CLI_OK)
    g_clear_pointer(&touched, qfs_touched_free);
  return touched;
}

/* Only its number identifies a directory, since `copy` can give two of them one birth time. A directory
 * that has not changed is the same in both states if its parent is. */
static gboolean is_one_directory(const QfsTouched *touched, const char *from, const char *to) {
  g_autofree char *a = g_strdup(from), *b = g_strdup(to);
  while (*a != '\0' && *b != '\0') {
    gconstpointer before = g_hash_table_lookup(touched->from_numbers, a),
                  after = g_hash_table_lookup(touched->to_numbers, b);
    if (before != NULL || after != NULL)
      return before == after;
    char *a_end = strrchr(a, '/'), *b_end = strrchr(b, '/');
    if (strcmp(a_end != NULL ? a_end + 1 : a, b_end != NULL ? b_end + 1 : b) != 0)
      return FALSE;
    *(a_end != NULL ? a_end : a) = *(b_end != NULL ? b_end : b) = '\0';
  }
  return *a == *b;
}

GList *qfs_touched_names(const QfsTouched *touched, const char *from, const char *to,
                         gboolean *out_is_known) {
  *out_is_known = is_one_directory(touched, from, to);
  GList *names = NULL;
  const char *const paths[] = {from, to};
  for (guint i = 0; *out_is_known && i < G_N_ELEMENTS(paths); i++) {
    GHashTable *set = g_hash_table_lookup(touched->names, paths[i]);
    names = g_list_concat(set != NULL ? g_hash_table_get_keys(set) : NULL, names);
  }
  return names;
}

GArray *qfs_diff(const CliHistory *history, QfsDiffState from, QfsDiffState to, int *out_status) {
  g_autoptr(GError) failure = NULL;
  g_autoptr(CliRpc) rpc = cli_rpc_open(history->store, CLI_RPC_RECORDS, &failure);
  g_autoptr(QfsRpcMessage) found = request_changes(rpc, from, to, FALSE, &failure);
  Diff diff = {
      history, rpc, side_new(from), side_new(to), g_array_new(FALSE, FALSE, sizeof(QfsDiffChange)),
      CLI_OK};
  g_array_set_clear_func(diff.changes, change_clear);
  const int error = found != NULL ? read_names(&diff, found->data) : failure->code;
  g_assert(found != NULL || error != 0);
  if (error == 0)
    list_changes(&diff);
  if (error == EAGAIN)
    cli_fail(CLI_CODE_BUSY,
             "diff: a directory was moved or removed meanwhile; run the command again");
  else if (error != 0)
    fail_at(&diff, history->key, error);
  else if (found->changes.is_incomplete)
    cli_fail(cli_code(EIO), "diff: changes may be missing, because records were lost or a file has "
                            "very many hard links");
  *out_status = error != 0 || found->changes.is_incomplete ? CLI_FAILED : diff.status;
  side_clear(&diff.from);
  side_clear(&diff.to);
  return diff.changes;
}
