/* Goal: `undelete` chooses the right entries from the rows of the trash, and names what it cannot restore.
 *
 * Each case is a table of files, which are stored as the engines store them and then decoded. The mutations
 * in trash_mutations/ check that these cases notice when a rule is disabled.
 */
#include "fs/cli/history/trash/select.h"
#include "fs/cli/history/trash/start.h"
#include "storage/record/opening.h"
#include "storage/record/xattrs.h"

#include <sys/stat.h>

#define NS_PER_S G_GINT64_CONSTANT(1000000000)
#define FILES_MAX 8
/* The number of a directory, and of the parent of a file below the root, unless the case gives one. */
#define USUAL_DIRECTORY 2

typedef enum {
  LIVE,
  DELETED,
  RENAMED_OVER,
  REPLACED,
  LOST,
  RANGE,
  ADVANCE_RANGE,
  EXPIRY_MARK, /* Its `time` is that of the last expired deletion. */
} Kind;

/* Times are in seconds. A directory must come before the files in it. */
typedef struct {
  const char *path;
  Kind kind;
  int time;          /* When it went to the trash. This is also its sequence number. */
  int born, changed; /* They default to 1 and to `born`. `changed` is both ctime and mtime. */
  int opened;        /* When a private directory was opened to everyone, or 0. */
  guint process;     /* Defaults to 1. */
  mode_t mode;       /* Defaults to a regular file. */
  guint64 number, in, floor;
  gboolean has_no_process, has_deadline;
  gboolean name_left_later; /* Its tombstone is from a later rename. */
} File;

#define PUBLIC_DIR .mode = (S_IFDIR | 0755)
#define PRIVATE_DIR .mode = (S_IFDIR | 0700)

typedef struct {
  const char *name;
  File files[FILES_MAX];
  const char *path; /* The argument of `undelete`. */
  /* PATH@TIME for each selected entry, and PATH for a current sidecar. The other words name what is left
   * out, or say why nothing is selected. */
  const char *expected;
  const char *at, *database;
  gboolean into, all;
} Case;

/* clang-format off */
static const Case cases[] = {
  /* ---- One file ---- */
  {"file/last-deletion", {{"a", DELETED, 100}, {"a", DELETED, 200, .born = 150}}, "a", "a@200"},
  {"file/named-version", {{"a", DELETED, 100}, {"a", DELETED, 200, .born = 150}}, "a", "a@100",
   .at = "trash-1-100"},
  {"file/named-value", {{"a", LIVE}, {"a", REPLACED, 100}}, "a", "a@100", .at = "trash-1-100"},
  {"file/unknown-version", {{"a", DELETED, 100}}, "a", "no-such-row", .at = "trash-1-99"},
  {"file/value-is-no-deletion", {{"a", LIVE}, {"a", REPLACED, 100}}, "a", "nothing-missing"},
  {"file/never-deleted", {{"b", DELETED, 100}}, "a", "not-in-trash"},
  {"file/last-is-lost", {{"a", DELETED, 100}, {"a", LOST, 200}}, "a", "not-in-trash"},
  {"file/earlier-is-lost", {{"a", LOST, 100}, {"a", DELETED, 200, .born = 150}}, "a", "a@200"},
  {"file/deleted-and-not-saved-over",
   {{"a", LIVE, .born = 190}, {"a", DELETED, 100}, {"a", RENAMED_OVER, 200, .born = 150}},
   "a", "a@100"},
  {"file/rename-without-process",
   {{"a", LIVE, .born = 190}, {"a", DELETED, 100},
    {"a", DELETED, 200, .born = 150, .has_no_process = TRUE}},
   "a", "a@100"},
  {"file/with-missing-parent", {{"d", DELETED, 101, PUBLIC_DIR}, {"d/a", DELETED, 100}},
   "d/a", "d@101 d/a@100"},
  {"file/of-another-directory", {{"d", LIVE, PUBLIC_DIR}, {"d/a", DELETED, 100, .in = 3}},
   "d/a", "not-in-trash", .into = TRUE},
  {"file/surplus-is-gone",
   {{"a", DELETED, 100}, {"a", DELETED, 200, .born = 199}, {"a", DELETED, 300, .born = 210},
    {"a", DELETED, 400, .born = 310}},
   "a", "lost:a", .at = "trash-1-200"},

  /* ---- A later file may have had the name ---- */
  {"outdated/renamed-away", {{"a", DELETED, 100, .name_left_later = TRUE}}, "a", "a@100 outdated"},
  {"outdated/advance-range", {{"a", DELETED, 100}, {"..", ADVANCE_RANGE, 200}},
   "a", "a@100 outdated"},
  {"outdated/not-by-plain-range", {{"a", DELETED, 100}, {"..", RANGE, 200}}, "a", "a@100"},
  {"outdated/not-by-earlier-range", {{"a", DELETED, 100}, {"..", ADVANCE_RANGE, 95}}, "a", "a@100"},
  {"outdated/parent-has-moved-here",
   {{"d", LIVE, PUBLIC_DIR, .floor = 5}, {"d/a", DELETED, 100}}, "d/a", "d/a@100 outdated"},

  /* ---- A tree ---- */
  {"tree/one-run",
   {{"d", DELETED, 102, PUBLIC_DIR}, {"d/a", DELETED, 100}, {"d/b", DELETED, 101}},
   "d", "d@102 d/a@100 d/b@101"},
  {"tree/nothing-deleted", {{"d", LIVE, PUBLIC_DIR}}, "d", "nothing-missing"},
  {"tree/pause-ends-run", {{"a", DELETED, 100}, {"b", DELETED, 102}}, "", "ask:100 ask:102"},
  {"tree/two-processes", {{"a", DELETED, 100}, {"b", DELETED, 101, .process = 2}}, "", "ask:100"},
  {"tree/named-point", {{"a", DELETED, 100}, {"b", DELETED, 200}, {"c", DELETED, 300}},
   "", "b@200 c@300", .at = "trash-1-200"},
  {"tree/oldest-at-point",
   {{"a", DELETED, 100}, {"b", RENAMED_OVER, 150}, {"b", DELETED, 200, .born = 90}},
   "", "a@100 b@150", .at = "trash-1-100"},
  {"tree/younger-file-stays", {{"a", DELETED, 100}, {"b", DELETED, 200, .born = 150}},
   "", "a@100", .at = "trash-1-100"},
  {"tree/younger-save-stays",
   {{"a", DELETED, 100}, {"b", RENAMED_OVER, 140, .born = 120}, {"b", DELETED, 200, .born = 130}},
   "", "a@100", .at = "trash-1-100"},
  {"tree/save-is-no-removal", {{"a", DELETED, 100}, {"b", LIVE}, {"b", RENAMED_OVER, 50}},
   "", "a@100"},
  {"tree/expiring-key-is-no-removal",
   {{"a", DELETED, 100}, {"b", DELETED, 50, .has_deadline = TRUE}}, "", "a@100"},
  {"tree/directory-brings-its-own",
   {{"d", DELETED, 101, PUBLIC_DIR}, {"d", DELETED, 201, PUBLIC_DIR, .number = 3, .born = 150},
    {"d/a", DELETED, 100}, {"d/b", DELETED, 200, .in = 3}},
   "d", "d@101 d/a@100", .at = "trash-1-101"},
  {"tree/all-removals",
   {{"a", DELETED, 100}, {"b", DELETED, 200}, {"b", DELETED, 300, .born = 250}, {"c", LIVE},
    {"c", DELETED, 50}, {"e", DELETED, 60}, {"e", LOST, 70}},
   "", "a@100 b@300 lost:e", .into = TRUE, .all = TRUE},

  /* ---- Losses ---- */
  {"loss/just-before", {{"a", DELETED, 100}, {"b", LOST, 91}}, "", "a@100 lost:b"},
  {"loss/long-before", {{"a", DELETED, 100}, {"b", LOST, 90}}, "", "a@100", .at = "trash-1-100"},
  {"loss/of-younger-file", {{"a", DELETED, 100}, {"b", LOST, 200, .born = 150}},
   "", "a@100", .at = "trash-1-100"},
  {"loss/range-above", {{"d", LIVE, PUBLIC_DIR}, {"d/a", DELETED, 100}, {"..", RANGE, 200}},
   "d", "d/a@100 lost:.."},
  {"loss/start-has-expired", {{"a", DELETED, 100}, {"..", EXPIRY_MARK, 99}}, "", "a@100 lost:.."},
  {"loss/expiry-long-before", {{"a", DELETED, 100}, {"..", EXPIRY_MARK, 85}}, "", "a@100"},
  {"loss/expiry-before-birth",
   {{"d", LIVE, PUBLIC_DIR}, {"d/a", DELETED, 100, .born = 98}, {"..", EXPIRY_MARK, 95}},
   "d", "d/a@100"},
  {"loss/displaced-by-saves",
   {{"a", DELETED, 100}, {"b", RENAMED_OVER, 130, .born = 90, .changed = 120},
    {"b", RENAMED_OVER, 140, .born = 129}, {"b", DELETED, 150, .born = 139}},
   "", "a@100 lost:b", .at = "trash-1-100"},

  /* ---- Protection ---- */
  {"exposure/wider-directory",
   {{"d", LIVE, PUBLIC_DIR, .number = 3}, {"d", DELETED, 101, PRIVATE_DIR}, {"d/a", DELETED, 100}},
   "d/a", "exposed:d/a"},
  {"exposure/narrower-directory",
   {{"d", LIVE, PRIVATE_DIR, .number = 3}, {"d", DELETED, 101, PUBLIC_DIR}, {"d/a", DELETED, 100}},
   "d/a", "d/a@100"},
  {"exposure/opened-since", {{"d", LIVE, PUBLIC_DIR, .opened = 200}, {"d/a", DELETED, 100}},
   "d/a", "exposed:d/a"},
  {"exposure/opened-before", {{"d", LIVE, PUBLIC_DIR, .opened = 50}, {"d/a", DELETED, 100}},
   "d/a", "d/a@100"},
  {"exposure/into-chosen-directory",
   {{"d", LIVE, PUBLIC_DIR, .opened = 200}, {"d/a", DELETED, 100}}, "d/a", "d/a@100", .into = TRUE},

  /* ---- The sidecars of a database ---- */
  {"sidecar/deleted-after", {{"x", DELETED, 100}, {"x-wal", DELETED, 500}},
   "x", "x@100 x-wal@500", .database = "x"},
  {"sidecar/deleted-just-before", {{"x", DELETED, 100}, {"x-wal", DELETED, 99}},
   "x", "x@100 x-wal@99", .database = "x"},
  {"sidecar/deleted-long-before", {{"x", DELETED, 100}, {"x-wal", DELETED, 50}},
   "x", "x@100 withheld:x-wal", .database = "x"},
  {"sidecar/database-changed-since", {{"x", DELETED, 100, .changed = 99}, {"x-wal", DELETED, 98}},
   "x", "x@100 withheld:x-wal", .database = "x"},
  {"sidecar/of-later-database", {{"x", DELETED, 100}, {"x-wal", DELETED, 200, .born = 150}},
   "x", "x@100 withheld:x-wal", .database = "x"},
  {"sidecar/committed-journal", {{"x", DELETED, 100}, {"x-journal", DELETED, 99, .process = 2}},
   "x", "x@100 withheld:x-journal", .database = "x"},
  {"sidecar/hot-journal", {{"x", DELETED, 100}, {"x-journal", DELETED, 99}},
   "x", "x@100 uncertain:x-journal withheld:x-journal", .database = "x"},
  {"sidecar/has-stayed", {{"x", DELETED, 100}, {"x-wal", LIVE}},
   "x", "x@100 x-wal", .database = "x"},
  {"sidecar/written-since", {{"x", DELETED, 100}, {"x-wal", LIVE, .changed = 200}},
   "x", "x@100 uncertain:x-wal", .database = "x"},
  {"sidecar/lost", {{"x", DELETED, 100}, {"x-wal", LOST, 101}, {"x-shm", LOST, 102}},
   "x", "x@100 uncertain:x-wal", .database = "x"},
  {"sidecar/in-tree", {{"x", DELETED, 100}, {"x-wal", DELETED, 99, .process = 2}},
   "", "x@100 x-wal@99", .database = "x"},
};
/* clang-format on */

/* ---- Storing the files ---- */

static gint64 ns(int seconds) {
  return seconds * NS_PER_S;
}

static char *key_of(const File *file) {
  g_autofree char *name = g_path_get_basename(file->path);
  if (strchr(file->path, '/') == NULL)
    return qfs_key_in(QFS_ROOT_NUMBER, name);
  return qfs_key_in(file->in != 0 ? file->in : USUAL_DIRECTORY, name);
}

static QfsRecord *file_record_new(const File *file, const char *key) {
  QfsRecord *record = qfs_record_new(key);
  const int born = MAX(file->born, 1), changed = MAX(file->changed, born);
  record->kind = S_ISDIR(file->mode) ? QFS_KIND_DIRECTORY : QFS_KIND_VALUE;
  record->number = file->number != 0 ? file->number : USUAL_DIRECTORY;
  record->digest = file->floor;
  record->attr = (QfsAttr){.mode = file->mode != 0 ? file->mode : S_IFREG | 0644,
                           .size = 1,
                           .btime_ns = ns(born),
                           .ctime_ns = ns(changed),
                           .mtime_ns = ns(changed)};
  if (file->opened != 0) {
    g_autoptr(QfsRecord) before = qfs_record_copy(record);
    before->attr.mode = S_IFDIR | 0700;
    g_assert_true(qfs_opening_note(record, before, FALSE, ns(file->opened)));
  }
  if (file->has_deadline) {
    g_autoptr(GBytes) before = record->xattrs;
    const gint64 deadline = G_MAXINT64;
    const int error = qfs_xattrs_change(before, QFS_XATTR_DEADLINE, (const void *)&deadline,
                                        sizeof deadline, QFS_XATTR_SET, &record->xattrs);
    g_assert_cmpint(error, ==, 0);
  }
  return record;
}

/* Returns the record that the trash has for `file`, but under the file's own key. */
static QfsRecord *trash_record_new(const File *file, const char *key) {
  const gint64 time_ns = ns(file->time);
  g_autoptr(QfsRecord) record = file_record_new(file, key);
  switch (file->kind) {
  case DELETED:
    qfs_trash_entry_mark(record, NULL, file->has_no_process ? 0 : MAX(file->process, 1), time_ns);
    return g_steal_pointer(&record);
  case RENAMED_OVER:
    qfs_trash_entry_mark(record, NULL, QFS_PROCESS_RENAME, time_ns);
    return g_steal_pointer(&record);
  case REPLACED:
    qfs_trash_entry_mark_replaced(record, NULL, time_ns);
    return g_steal_pointer(&record);
  case LOST:
    qfs_trash_entry_mark(record, NULL, 1, time_ns);
    return qfs_loss_new(record);
  case RANGE:
    return qfs_loss_new_range(key, time_ns - ns(1), time_ns);
  case ADVANCE_RANGE:
    return qfs_loss_new_advance_range(time_ns - ns(1), time_ns);
  case EXPIRY_MARK:
    return qfs_loss_new_cut_mark(time_ns);
  default:
    g_assert_not_reached();
  }
}

static QfsDeleted *node_at(QfsDeleted *root, const char *path) {
  g_auto(GStrv) names = g_strsplit(path, "/", -1);
  QfsDeleted *node = root;
  for (char **name = names; *name != NULL; name++)
    node = qfs_deleted_child(node, *name);
  return node;
}

static void add_file(QfsDeleted *root, const File *file) {
  QfsDeleted *node = node_at(root, file->path);
  g_autofree char *key = key_of(file);
  if (file->kind == LIVE) {
    node->live = file_record_new(file, key);
    return;
  }
  g_autoptr(QfsRecord) stored = trash_record_new(file, key);
  g_autoptr(QfsRecord) record = qfs_record_copy(stored);
  g_free(record->key);
  record->key = qfs_history_key(key, (guint64)file->time);
  qfs_deleted_add_row(node->parent, node->name, qfs_trash_row_new(record));
  if (file->kind == DELETED) {
    qfs_record_unref(node->tombstone);
    node->tombstone = qfs_record_new(key);
    node->tombstone->attr.ctime_ns = ns(file->time + file->name_left_later);
  }
}

/* Does what load.c does when it has found SQLite's header in `database`. */
static void connect_sidecars(QfsDeleted *database, const QfsDeleted *top) {
  database->is_database = database == top;
  for (QfsSidecar kind = 0; kind < QFS_SIDECARS; kind++) {
    g_autofree char *name = g_strconcat(database->name, qfs_sidecar_suffixes[kind], NULL);
    database->sidecars[kind] = g_tree_lookup(database->parent->children, name);
    if (database->sidecars[kind] != NULL)
      database->sidecars[kind]->is_sidecar = TRUE;
  }
}

/* ---- Describing the choice ---- */

static void append_path(GString *text, const char *label, const QfsDeleted *node) {
  g_autofree char *path = qfs_deleted_path(node, "");
  g_string_append_printf(text, " %s%s", label, path);
}

static void append_paths(GString *text, const char *label, const GPtrArray *nodes) {
  for (guint i = 0; i < nodes->len; i++)
    append_path(text, label, nodes->pdata[i]);
}

static void append_selected(GString *text, const GPtrArray *nodes) {
  for (guint i = 0; nodes != NULL && i < nodes->len; i++) {
    const QfsRestoreNode *node = nodes->pdata[i];
    if (node->entry != NULL || node->origin->is_sidecar)
      append_path(text, "", node->origin);
    if (node->entry != NULL)
      g_string_append_printf(text, "@%d", (int)qfs_trash_row_time_s(node->entry));
    append_selected(text, node->children);
    append_selected(text, node->sidecars);
  }
}

static void append_removal(GString *text, const QfsRemoval *removal) {
  append_selected(text, removal->nodes);
  append_paths(text, "lost:", removal->lost);
  append_paths(text, "exposed:", removal->exposed);
  append_paths(text, "uncertain:", removal->uncertain);
  for (guint i = 0; i < removal->withheld->len; i++)
    append_path(text, "withheld:", ((const QfsRestoreNode *)removal->withheld->pdata[i])->origin);
}

static char *describe_choice(QfsDeleted *top, QfsStartRequest request) {
  static const char *const refusals[] = {[QFS_START_NOT_IN_TRASH] = "not-in-trash",
                                         [QFS_START_NO_SUCH_ROW] = "no-such-row",
                                         [QFS_START_NOTHING_MISSING] = "nothing-missing"};
  GString *text = g_string_new(NULL);
  g_auto(QfsStart) start = qfs_start_choose(top, request);
  if (start.kind == QFS_START_AT_ROW || start.kind == QFS_START_ALL) {
    g_auto(QfsRemoval) removal = qfs_deleted_select(top, start.first, request.in_place);
    append_removal(text, &removal);
    if (removal.may_be_outdated && start.first != NULL &&
        request.at == NULL) /* The command then asks. */
      g_string_append(text, " outdated");
  } else if (start.kind == QFS_START_AMBIGUOUS) {
    for (guint i = 0; i < start.offers->len; i++) {
      const QfsRestorePoint *offer = start.offers->pdata[i];
      g_string_append_printf(text, " ask:%d", (int)qfs_trash_row_time_s(offer->row));
    }
  } else {
    g_string_append(text, refusals[start.kind]);
  }
  return g_strstrip(g_string_free(text, FALSE));
}

static void test_case(gconstpointer data) {
  const Case *test = data;
  g_autoptr(QfsDeleted) root = qfs_deleted_new();
  for (guint i = 0; i < FILES_MAX && test->files[i].path != NULL; i++)
    add_file(root, &test->files[i]);
  QfsDeleted *top = node_at(root, test->path);
  if (test->database != NULL)
    connect_sidecars(node_at(root, test->database), top);
  const QfsStartRequest request = {.at = test->at, .all = test->all, .in_place = !test->into};
  g_autofree char *choice = describe_choice(top, request);
  if (!g_str_equal(choice, test->expected))
    g_test_fail_printf("expected '%s', but the choice is '%s'", test->expected, choice);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  for (guint i = 0; i < G_N_ELEMENTS(cases); i++) {
    g_autofree char *name = g_strconcat("/trash/", cases[i].name, NULL);
    g_test_add_data_func(name, &cases[i], test_case);
  }
  return g_test_run();
}
