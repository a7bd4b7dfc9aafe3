/* content.c - writes the files of the corruption test and checks them; see content.h. */
#include "tests/corruption/content.h"

#include "cluster/engine_status.h"
#include "storage/record/xattrs.h"

#include <errno.h>
#include <semaphore.h>
#include <string.h>
#include <sys/stat.h>

#define SMALL_FILES 84
/* The sparse file has a few bytes in this many chunks, so that the indexes of chunks need several
 * pages. */
#define SPARSE_CHUNKS 130
/* Of a larger file, only the written ranges and the bytes just after them are read. */
#define READ_WHOLE_MAX (1 << 20)
#define RANDOM_CHANGES 6
/* A file name begins with this many bytes that no other name has. */
#define UNIQUE_BYTES 6

/* ---- the model ---- */

typedef struct Extent {
  const struct Extent *earlier;
  guint64 offset;
  GBytes *bytes;
} Extent;

/* A version of a file. It never changes, so that hard links and snapshots can share it. */
typedef struct {
  QfsKind kind;
  guint32 mode;
  guint64 size;
  const Extent *latest; /* The writes that make up the content. */
  GBytes *xattrs;
} File;

/* Each tree maps a path to its File, or to NULL if the path was deleted. A path has at most one
 * directory. */
static GTree *current, *snapshots[CONTENT_STEPS];

static gint compare_paths(gconstpointer a, gconstpointer b) {
  return strcmp(a, b);
}

static const File *file_at(const char *path) {
  return g_tree_lookup(current, path);
}

static void set_file(const char *path, const File *file) {
  g_tree_insert(current, g_strdup(path), (gpointer)file);
}

#define FOR_EACH_PATH(node, tree)                                                                  \
  for (GTreeNode *node = g_tree_node_first(tree); node != NULL; node = g_tree_node_next(node))

/* Replaces the file at `path` under all of its names by a copy, which the caller then modifies. */
static File *new_version(const char *path) {
  const File *old = file_at(path);
  File *file = g_memdup2(old, sizeof *old);
  FOR_EACH_PATH(node, current) {
    if (g_tree_node_value(node) == old)
      g_tree_insert(current, g_tree_node_key(node), file);
  }
  return file;
}

static void add_extent(File *file, guint64 offset, GBytes *bytes) {
  const Extent extent = {file->latest, offset, g_bytes_ref(bytes)};
  file->latest = g_memdup2(&extent, sizeof extent);
  file->size = MAX(file->size, offset + g_bytes_get_size(bytes));
}

/* Copies into `out` what `extent` and the earlier ones have written to a range of the file. */
static void overlay(const Extent *extent, guint64 offset, gsize len, guint8 *out) {
  if (extent == NULL)
    return;
  overlay(extent->earlier, offset, len, out);
  gsize size;
  const guint8 *bytes = g_bytes_get_data(extent->bytes, &size);
  const guint64 from = MAX(offset, extent->offset), to = MIN(offset + len, extent->offset + size);
  if (from < to)
    memcpy(out + (from - offset), bytes + (from - extent->offset), to - from);
}

static GBytes *new_data(const char *path, gsize len) {
  static guint64 state;
  guint64 *words = g_new(guint64, len / 8 + 1);
  for (gsize i = 0; i <= len / 8; i++) {
    state = state * 6364136223846793005u + 1442695040888963407u;
    words[i] = i * 8 % SECTOR_BYTES == 0 ? qfs_key_hash(path) : state;
  }
  return g_bytes_new_take(words, len);
}

/* ---- requests ---- */

G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsRequest, qfs_request_free)

static void wake(QfsRequest *request, gpointer done) {
  sem_post(done);
}

static QfsStatus run(QfsEngine *engine, QfsRequest *request) {
  sem_t done;
  if (engine == NULL)
    return QFS_OK;
  sem_init(&done, 0, 0);
  request->done = wake;
  request->user_data = &done;
  request->now_ns = g_get_real_time() * 1000;
  request->run_inline = QFS_INLINE_ALL;
  qfs_engine_submit(engine, request);
  while (sem_wait(&done) != 0)
    g_assert(errno == EINTR);
  sem_destroy(&done);
  return request->status;
}

gint wait_timeout_s = 60;

/* Runs a request that changes something. It must succeed. */
static void change(QfsEngine *engine, QfsRequest *request) {
  const QfsStatus status = run(engine, request);
  if (status != QFS_OK)
    fail("a change fails with %s: request type %d, key %.12s", qfs_status_name(status),
         request->type, request->key != NULL ? request->key : "none");
}

void request_simply(QfsEngine *engine, QfsRequestType type, guint flags) {
  g_autoptr(QfsRequest) request = qfs_request_new(type, NULL, NULL, NULL);
  request->flags.scrub = flags;
  change(engine, request);
}

void wait_until(QfsEngine *engine, gboolean (*condition)(const QfsEngineStatus *status),
                const char *what) {
  const gint64 start_us = g_get_monotonic_time();
  for (gboolean holds = engine == NULL; !holds;) {
    const gint64 waited_us = g_get_monotonic_time() - start_us;
    QfsEngineStatus *status = qfs_engine_status(engine);
    holds = condition(status);
    if (!holds && waited_us > (gint64)wait_timeout_s * G_USEC_PER_SEC)
      fail("waited in vain until %s: the store waits for %s, and the scrub for %s", what,
           status->waits_for != NULL ? status->waits_for : "nothing",
           status->scrub_waits_for != NULL ? status->scrub_waits_for : "nothing");
    qfs_engine_status_free(status);
    if (!holds)
      g_usleep((gulong)(2000 + waited_us / 4) % G_USEC_PER_SEC);
  }
}

/* Returns the newly allocated key of `path`. If its directory cannot be read, the key is one that
 * does not exist. */
static char *key_of(QfsEngine *engine, const char *path) {
  const char *slash = strchr(path, '/');
  if (slash == NULL || engine == NULL)
    return g_strdup(path);
  g_autofree char *dir = g_strndup(path, (gsize)(slash - path));
  g_autoptr(QfsRequest) get = qfs_request_new(QFS_REQUEST_GET, dir, NULL, NULL);
  if (run(engine, get) != QFS_OK)
    fail("a lookup fails with %s: %s", qfs_status_name(get->status), dir);
  return qfs_key_in(get->status == QFS_OK ? get->record->number : G_MAXUINT32, slash + 1);
}

static QfsRequest *request_for(QfsEngine *engine, QfsRequestType type, const char *path) {
  g_autofree char *key = key_of(engine, path);
  return qfs_request_new(type, key, NULL, NULL);
}

/* ---- changes ---- */

static void add_file(const char *path, QfsKind kind, guint32 mode, GBytes *content) {
  File *file = g_new0(File, 1);
  *file = (File){.kind = kind, .mode = mode, .xattrs = qfs_bytes_none()};
  if (content != NULL)
    add_extent(file, 0, content);
  set_file(path, file);
}

static void create(QfsEngine *engine, const char *path, QfsKind kind) {
  g_autoptr(QfsRequest) request = request_for(engine, QFS_REQUEST_CREATE, path);
  request->create.kind = kind;
  request->create.file.attr.mode = kind == QFS_KIND_DIRECTORY ? S_IFDIR | 0755 : S_IFLNK | 0777;
  request->create.target = kind == QFS_KIND_SYMLINK ? g_bytes_new_static("target", 6) : NULL;
  change(engine, request);
  add_file(path, kind, request->create.file.attr.mode, request->create.target);
}

static void put_bytes(QfsEngine *engine, const char *path, GBytes *data, guint flags) {
  g_autoptr(QfsRequest) request = request_for(engine, QFS_REQUEST_WRITE, path);
  request->flags.write = QFS_WRITE_REPLACE | QFS_WRITE_CREATE | flags;
  request->write.file.attr.mode = S_IFREG | 0644;
  request->write.data = g_bytes_ref(data);
  change(engine, request);
  if (file_at(path) == NULL)
    add_file(path, QFS_KIND_VALUE, S_IFREG | 0644, NULL);
  File *file = new_version(path);
  file->latest = NULL;
  file->size = 0;
  add_extent(file, 0, data);
}

static void put(QfsEngine *engine, const char *path, gsize len, guint flags) {
  g_autoptr(GBytes) data = new_data(path, len);
  put_bytes(engine, path, data, flags);
}

static void write_at(QfsEngine *engine, const char *path, guint64 offset, gsize len, guint flags) {
  g_autoptr(QfsRequest) request = request_for(engine, QFS_REQUEST_WRITE, path);
  g_autoptr(GBytes) data = new_data(path, len);
  request->flags.write = flags;
  request->write.offset = offset;
  request->write.data = g_bytes_ref(data);
  change(engine, request);
  add_extent(new_version(path), offset, data);
}

static void append(QfsEngine *engine, const char *path, gsize len) {
  write_at(engine, path, file_at(path)->size, len, QFS_WRITE_APPEND);
}

static void set_mode(QfsEngine *engine, const char *path, guint32 mode) {
  g_autoptr(QfsRequest) request = request_for(engine, QFS_REQUEST_SETATTR, path);
  request->setattr.mask = QFS_ATTR_MODE;
  request->setattr.attr.mode = mode;
  change(engine, request);
  new_version(path)->mode = S_IFREG | mode;
}

static void set_attribute(QfsEngine *engine, const char *path, gsize len) {
  g_autoptr(QfsRequest) request = request_for(engine, QFS_REQUEST_SETATTR, path);
  g_autoptr(GBytes) value = new_data(path, len);
  GBytes *xattrs = NULL;
  qfs_xattrs_change(NULL, "user.note", g_bytes_get_data(value, NULL), len, QFS_XATTR_SET, &xattrs);
  request->setattr.mask = QFS_ATTR_XATTRS;
  request->setattr.xattrs = g_bytes_ref(xattrs);
  change(engine, request);
  new_version(path)->xattrs = xattrs;
}

static void delete(QfsEngine *engine, const char *path) {
  g_autoptr(QfsRequest) request = request_for(engine, QFS_REQUEST_REMOVE, path);
  request->flags.remove = QFS_REMOVE_MUST_EXIST;
  change(engine, request);
  set_file(path, NULL);
}

/* Renames or links a file. */
static void add_name(QfsEngine *engine, QfsRequestType type, const char *from, const char *to) {
  g_autoptr(QfsRequest) request = request_for(engine, type, from);
  *(type == QFS_REQUEST_LINK ? &request->link.key2 : &request->rename.key2) = key_of(engine, to);
  change(engine, request);
  set_file(to, file_at(from));
  if (type == QFS_REQUEST_RENAME)
    set_file(from, NULL);
}

static char *snapshot_name(guint index) {
  return g_strdup_printf("snapshot-%u", index);
}

static void take_snapshot(QfsEngine *engine, guint index) {
  g_autofree char *name = snapshot_name(index);
  g_autoptr(QfsRequest) request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, name, NULL, NULL);
  request->snapshots.action = QFS_SNAPSHOTS_CREATE;
  change(engine, request);
  snapshots[index] = g_tree_new(compare_paths);
  FOR_EACH_PATH(node, current) {
    g_tree_insert(snapshots[index], g_tree_node_key(node), g_tree_node_value(node));
  }
}

/* Returns the path of a small file. The names are long, so that the indexes need several pages. */
static const char *small(guint i) {
  static const char *const dirs[] = {"", "first/", "second/"};
  g_autofree char *path = g_strdup_printf("%sf-%03u-%0*u", dirs[i % 3], i, 120 + (int)i, 0);
  return g_intern_string(path);
}

static gboolean is_collected(const QfsEngineStatus *status) {
  return !status->tombstone_gc_running;
}

static void create_files(QfsEngine *engine) {
  current = g_tree_new(compare_paths);
  create(engine, "first", QFS_KIND_DIRECTORY);
  create(engine, "second", QFS_KIND_DIRECTORY);
  create(engine, "empty", QFS_KIND_DIRECTORY);
  create(engine, "first/symlink", QFS_KIND_SYMLINK);
  for (guint i = 0; i < SMALL_FILES; i++)
    put(engine, small(i), i % 17 == 3 ? 9000 : i * 3, 0);
  put(engine, "medium", 30000, 0);
  put(engine, "large", 2 * QFS_CHUNK_SIZE + 700, 0);
  put(engine, "patched", QFS_CHUNK_SIZE + 8192, 0);
  put(engine, "moving", QFS_CHUNK_SIZE + 1, 0);
  put(engine, "doomed", 40000, 0);
  put(engine, "linked", 100, 0);
  set_attribute(engine, small(1), 50);
  set_attribute(engine, small(2), 6000);
}

/* Some tombstones are collected, so that nothing but a majority shows those files to be deleted. */
static void change_files(QfsEngine *engine) {
  for (guint i = 0; i < SMALL_FILES; i += 12)
    delete (engine, small(i));
  request_simply(engine, QFS_REQUEST_SYNC, 0);
  request_simply(engine, QFS_REQUEST_GC, 0);
  wait_until(engine, is_collected, "the tombstones are collected");
  put(engine, "doomed", 30000, 0);
  delete (engine, "doomed");
  take_snapshot(engine, 0);
  for (guint i = 1; i < SMALL_FILES; i += 6)
    put(engine, small(i), file_at(small(i))->size, 0);
  add_name(engine, QFS_REQUEST_RENAME, "moving", "first/moved");
  add_name(engine, QFS_REQUEST_LINK, "linked", "second/link");
  write_at(engine, "patched", 1024, 512, QFS_WRITE_PATCH);
  write_at(engine, "patched", 8192, 5120, QFS_WRITE_PATCH);
}

static void change_files_again(QfsEngine *engine) {
  take_snapshot(engine, 1);
  for (guint i = 2; i < SMALL_FILES; i += 4)
    delete (engine, small(i));
  for (guint i = 3; i < SMALL_FILES; i += 8)
    put(engine, small(i), file_at(small(i))->size, 0);
  append(engine, "second/link", 20);
  write_at(engine, "patched", 1536, 512, QFS_WRITE_PATCH);
  put(engine, "sparse", 0, 0);
  for (guint i = 0; i < SPARSE_CHUNKS; i++)
    write_at(engine, "sparse", (guint64)(2 * i + 1) * QFS_CHUNK_SIZE, 16, 0);
  put(engine, "fleeting", 40000, 0);
  request_simply(engine, QFS_REQUEST_SYNC, 0);
  delete (engine, "fleeting");
}

void content_write_step(QfsEngine *engine, guint step) {
  static void (*const steps[CONTENT_STEPS])(QfsEngine *) = {create_files, change_files,
                                                            change_files_again};
  steps[step](engine);
}

void content_write_recent(QfsEngine *engine) {
  put(engine, small(5), 70, 0);
  delete (engine, small(9));
  add_name(engine, QFS_REQUEST_RENAME, small(17), "second/renamed");
  request_simply(engine, QFS_REQUEST_SYNC, 0);
  put(engine, "recent-1", 600, QFS_WRITE_DURABLE);
  put(engine, "recent-2", 900, QFS_WRITE_DURABLE);
  write_at(engine, "large", 512, 1024, QFS_WRITE_PATCH | QFS_WRITE_DURABLE);
  write_at(engine, "patched", 4096, 1024, QFS_WRITE_PATCH);
  put(engine, small(5), 700, QFS_WRITE_DURABLE);
  delete (engine, "recent-1");
  put(engine, "recent-3", 300, 0);
}

void content_repeat_last_write(QfsEngine *engine) {
  put_bytes(engine, "recent-3", file_at("recent-3")->latest->bytes, 0);
}

static void change_randomly(QfsEngine *engine, GRand *rand, const char *path, guint number) {
  g_autofree char *new_path = g_strdup_printf("first/new-%u", number);
  switch (g_rand_int_range(rand, 0, 7)) {
  case 0:
    put(engine, path, 200, 0);
    break;
  case 1:
    append(engine, path, 10);
    break;
  case 2:
    write_at(engine, path, 0, 8, QFS_WRITE_PATCH);
    break;
  case 3:
    set_mode(engine, path, 0600);
    break;
  case 4:
    delete (engine, path);
    break;
  case 5:
    add_name(engine, QFS_REQUEST_RENAME, path, new_path);
    break;
  default:
    put(engine, new_path, 100, 0);
  }
}

void content_write_randomly(QfsEngine *engine, GRand *rand, GBytes *damaged) {
  g_autoptr(GPtrArray) all = g_ptr_array_new(), named = g_ptr_array_new();
  gsize len;
  const void *bytes = g_bytes_get_data(damaged, &len);
  FOR_EACH_PATH(node, current) {
    const File *file = g_tree_node_value(node);
    const char *name = qfs_key_name(g_tree_node_key(node));
    if (file == NULL || file->kind != QFS_KIND_VALUE)
      continue;
    g_ptr_array_add(all, g_tree_node_key(node));
    if (len > 0 && memmem(bytes, len, name, MIN(strlen(name), UNIQUE_BYTES)) != NULL)
      g_ptr_array_add(named, g_tree_node_key(node));
  }
  for (guint i = 0; i < RANDOM_CHANGES; i++) {
    const GPtrArray *paths = named->len > 0 && i % 3 != 2 ? named : all;
    const char *path = paths->pdata[g_rand_int_range(rand, 0, (gint32)paths->len)];
    if (file_at(path) != NULL)
      change_randomly(engine, rand, path, i);
  }
}

/* ---- comparing the store with the model ---- */

typedef struct {
  QfsEngine *engine;
  GTree *model;
  guint64 snapshot; /* The id of the snapshot, or 0 for the current files. */
  char *difference; /* The first difference that was found, or NULL. */
} Comparison;

/* Notes a difference unless `holds`, and returns `holds`. */
static gboolean expect(Comparison *c, gboolean holds, const char *problem, const char *path) {
  if (!holds && c->difference == NULL)
    c->difference =
        g_strdup_printf("%s%s: \"%.16s\"", problem, c->snapshot != 0 ? " in a snapshot" : "", path);
  return holds;
}

static gboolean ask(Comparison *c, QfsRequest *request, QfsStatus expected, const char *what,
                    const char *path) {
  request->snapshot = c->snapshot;
  if (run(c->engine, request) == expected)
    return TRUE;
  g_autofree char *problem = g_strdup_printf("%s gives %s", what, qfs_status_name(request->status));
  return expect(c, FALSE, problem, path);
}

static void compare_range(Comparison *c, const char *path, const File *file, QfsRecord *record,
                          guint64 offset, gsize len) {
  g_autoptr(QfsRequest) read = qfs_request_new(QFS_REQUEST_READ, record->key, NULL, NULL);
  g_autofree guint8 *expected = g_malloc0(len);
  read->read.version = qfs_record_ref(record);
  read->read.offset = offset;
  read->read.length = len;
  overlay(file->latest, offset, len, expected);
  if (ask(c, read, QFS_OK, "a read", path))
    expect(c,
           g_bytes_get_size(read->read.data) == len &&
               memcmp(g_bytes_get_data(read->read.data, NULL), expected, len) == 0,
           "wrong data", path);
}

static void compare_directory(Comparison *c, const char *path, guint64 number);

static void compare_file(Comparison *c, const char *path, const char *key, const File *file) {
  g_autoptr(QfsRequest) get = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  if (!ask(c, get, file != NULL ? QFS_OK : QFS_NOT_FOUND, "a lookup", path) || file == NULL)
    return;
  QfsRecord *record = get->record;
  if (!expect(c,
              record->kind == file->kind && record->attr.mode == file->mode &&
                  record->attr.size == file->size && g_bytes_equal(record->xattrs, file->xattrs),
              "wrong attributes", path))
    return;
  if (file->kind == QFS_KIND_DIRECTORY)
    compare_directory(c, path, record->number);
  else if (file->kind == QFS_KIND_SYMLINK)
    expect(c, g_bytes_equal(record->tail, file->latest->bytes), "wrong target", path);
  else if (file->size > 0 && file->size <= READ_WHOLE_MAX)
    compare_range(c, path, file, record, 0, file->size);
  for (const Extent *e = file->latest; file->size > READ_WHOLE_MAX && e != NULL; e = e->earlier)
    compare_range(c, path, file, record, e->offset,
                  MIN(g_bytes_get_size(e->bytes) + 16, file->size - e->offset));
  if (c->snapshot == 0 && record->number % 16 == 0) {
    g_autoptr(QfsRequest) by_number = qfs_request_new(QFS_REQUEST_GET, NULL, NULL, NULL);
    by_number->get.number = record->number;
    if (ask(c, by_number, QFS_OK, "a lookup by number", path))
      expect(c, qfs_record_compare(by_number->record, record) == 0, "wrong file by number", path);
  }
}

static void compare_listing(Comparison *c, const char *path, guint64 number, GPtrArray *names,
                            GPtrArray *files) {
  g_autofree char *dir = qfs_dir_text(number);
  guint n = 0;
  for (gboolean more = TRUE; more;) {
    g_autoptr(QfsRequest) list = qfs_request_new(QFS_REQUEST_LIST, dir, NULL, NULL);
    list->list.after = n > 0 ? g_strdup(names->pdata[n - 1]) : NULL;
    list->list.limit = 100;
    if (!ask(c, list, QFS_OK, "a listing", path))
      return;
    for (guint i = 0; i < list->list.entries->len; i++, n++) {
      const QfsRecord *entry = list->list.entries->pdata[i];
      const File *file = n < files->len ? files->pdata[n] : NULL;
      if (!expect(c,
                  file != NULL && strcmp(qfs_key_name(entry->key), names->pdata[n]) == 0 &&
                      (qfs_record_is_link(entry) || entry->attr.size == file->size),
                  "wrong entry in a listing", entry->key))
        return;
    }
    more = list->list.more;
  }
  expect(c, n == names->len, "incomplete listing", path);
}

static void compare_directory(Comparison *c, const char *path, guint64 number) {
  g_autofree char *prefix = g_strconcat(path, *path != '\0' ? "/" : "", NULL);
  g_autoptr(GPtrArray) names = g_ptr_array_new(), files = g_ptr_array_new();
  FOR_EACH_PATH(node, c->model) {
    char *child = g_tree_node_key(node);
    if (!g_str_has_prefix(child, prefix) || strchr(child + strlen(prefix), '/') != NULL)
      continue;
    g_autofree char *key = qfs_key_in(number, child + strlen(prefix));
    compare_file(c, child, key, g_tree_node_value(node));
    if (g_tree_node_value(node) != NULL) {
      g_ptr_array_add(names, child + strlen(prefix));
      g_ptr_array_add(files, g_tree_node_value(node));
    }
  }
  compare_listing(c, path, number, names, files);
}

char *content_compare(QfsEngine *engine, gboolean with_snapshots) {
  Comparison c = {.engine = engine, .model = current};
  g_autoptr(QfsRequest) list = qfs_request_new(QFS_REQUEST_SNAPSHOTS, NULL, NULL, NULL);
  compare_directory(&c, "", QFS_ROOT_NUMBER);
  if (!with_snapshots || !ask(&c, list, QFS_OK, "the list of snapshots", ""))
    return c.difference;
  for (guint i = 0; i < CONTENT_STEPS && snapshots[i] != NULL; i++) {
    g_autofree char *name = snapshot_name(i);
    const QfsSnapshot *found =
        i < list->snapshots.list->len ? &g_array_index(list->snapshots.list, QfsSnapshot, i) : NULL;
    c.snapshot = 0;
    if (!expect(&c, found != NULL && g_strcmp0(found->name, name) == 0, "missing snapshot", name))
      break;
    c.model = snapshots[i];
    c.snapshot = found->position;
    compare_directory(&c, "", QFS_ROOT_NUMBER);
  }
  return c.difference;
}
