/* difference.c - compares the frames of a SCAN with the files of a source. See difference.h.
 *
 * Values are compared as they stream past, so an unchanged one is never held. A file that differs is then read
 * once more, before anything is changed.
 */
#include "fs/cli/apply/difference.h"

#include "fs/cli/client/control_files.h"
#include "fs/cli/client/scan.h"
#include "fs/cli/common/error.h"
#include "fs/cli/history/common/history.h"
#include "fs/cli/tree/tree.h"
#include "storage/record/acl.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

/* A result besides errno values, for an error that has been printed. */
#define REPORTED (-1)

/* What the store has under the name of a file of the source. */
typedef struct {
  mode_t mode; /* 0 if it has nothing. */
  guint64 timestamp;
  gboolean has_links, differs;
  gboolean is_emptied; /* The source has a directory without keys, and the store one with keys. */
} Stored;

/* A directory of the store that contains the last frame. */
typedef struct {
  gsize key_len;
  const CliSourceFile *source; /* The nearest directory of both trees. */
  CliEntry *removal;           /* NULL if that is this one. */
  gboolean is_obstacle;
} Level;

typedef struct {
  CliDifference *difference;
  const CliSource *source;
  const CliPath *top;
  Stored *stored; /* Parallel to source->files. */
  GPtrArray *removals;
  GArray *levels;
  GString *key;
  char *skipped;                 /* The last excluded key with a final '/', or NULL. */
  const CliSourceFile *compared; /* The file whose value the frames have, or NULL. */
  int fd;
  guint64 left; /* Its bytes that have not been compared. */
  int result;   /* That of the last frame: 0, an errno value or REPORTED. */
} Scan;

static int refuse(const Scan *scan, CliCode code, CliReason reason, const char *text) {
  cli_refuse(code, reason, "apply: %s/%s %s", scan->top->absolute, scan->key->str, text);
  return REPORTED;
}

/* ---- The store ---- */

/* Leaves the frame's file alone, and therefore the directories above it. */
static int keep(const Scan *scan) {
  for (guint i = 0; i < scan->levels->len; i++) {
    const Level *level = &g_array_index(scan->levels, Level, i);
    if (level->is_obstacle)
      return refuse(scan, CLI_CODE_NOT_A_KEY, CLI_REASON_WRONG_TYPE,
                    "is excluded or expires, but the source has a file in place of its directory");
    if (level->removal != NULL)
      level->removal->action.kind = QFS_KEY_REQUIRE;
  }
  return 0;
}

static CliEntry *add_removal(const Scan *scan, const QfsScanFrame *frame, const Level *level) {
  CliEntry *entry = cli_entries_add(
      level->is_obstacle ? scan->difference->obstacles : scan->removals, g_strdup(scan->key->str));
  const gboolean is_directory = S_ISDIR(frame->mode);
  entry->type = is_directory ? CLI_ENTRY_DIRECTORY : CLI_ENTRY_VALUE;
  entry->action = (QfsKeyAction){
      .kind = QFS_KEY_DELETE, .has_condition = !is_directory, .if_timestamp = frame->timestamp};
  entry->goes_alone = !S_ISREG(frame->mode) || frame->links > 0;
  scan->stored[level->source->index].is_emptied |= !is_directory && !level->source->has_keys;
  return entry;
}

static gboolean stat_key(const Scan *scan, const char *key, struct stat *out) {
  return fstatat(scan->top->file, key, out, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW) == 0;
}

/* The paths do not show this if there is a bind mount. */
static gboolean is_in_source(const Scan *scan) {
  GHashTable *numbers = scan->source->in_store;
  struct stat st;
  return g_hash_table_size(numbers) > 0 && stat_key(scan, scan->key->str, &st) &&
         g_hash_table_contains(numbers, GSIZE_TO_POINTER(st.st_ino));
}

static int take_file(Scan *scan, const QfsScanFrame *frame, const char *data) {
  const CliSourceFile *file = g_hash_table_lookup(scan->source->by_key, scan->key->str);
  if (frame->deadline_ms != 0) {
    scan->difference->expiring++;
    return file == NULL ? keep(scan)
                        : refuse(scan, CLI_CODE_FAILED, CLI_REASON_EXPIRING_KEY,
                                 "expires, but the source has that name too; delete or exclude it");
  }
  if (scan->levels->len == 0 && !S_ISDIR(frame->mode))
    return ENOTDIR;
  if (S_ISDIR(frame->mode) && is_in_source(scan))
    return refuse(scan, CLI_CODE_USAGE, CLI_REASON_NESTED_TREES,
                  "is part of the source, so one tree lies inside the other");
  Level level = scan->levels->len > 0 ? g_array_index(scan->levels, Level, scan->levels->len - 1)
                                      : (Level){.source = scan->source->files->pdata[0]};
  level.key_len = scan->key->len;
  if (file != NULL)
    scan->stored[file->index] =
        (Stored){.mode = frame->mode, .timestamp = frame->timestamp, .has_links = frame->links > 0};
  if (file == NULL || ((file->mode ^ frame->mode) & S_IFMT) != 0) {
    level.is_obstacle |= file != NULL;
    level.removal = add_removal(scan, frame, &level);
  } else if (S_ISDIR(file->mode)) {
    level.source = file;
  } else if (S_ISLNK(file->mode)) {
    scan->stored[file->index].differs =
        strlen(file->target) != frame->data_len || memcmp(file->target, data, frame->data_len) != 0;
  } else {
    scan->compared = file;
    scan->fd = cli_source_open(scan->source, file, &scan->left);
  }
  if (S_ISDIR(frame->mode))
    g_array_append_val(scan->levels, level);
  return scan->compared != NULL && scan->fd < 0 ? REPORTED : 0;
}

/* Takes a frame that names a file. */
static int take_name(Scan *scan, const QfsScanFrame *frame, const char *name) {
  const char *key =
                 g_string_append_len(g_string_truncate(scan->key, 0), name, frame->name_len)->str,
             *slash = strrchr(key, '/');
  if (scan->skipped != NULL && g_str_has_prefix(key, scan->skipped))
    return 0;
  const gsize parent_len = slash != NULL ? (gsize)(slash - key) : 0;
  while (scan->levels->len > 0 &&
         g_array_index(scan->levels, Level, scan->levels->len - 1).key_len > parent_len)
    g_array_set_size(scan->levels, scan->levels->len - 1);
  if ((*key != '\0' && cli_source_excludes(scan->source, cli_name_of(key))) ||
      g_hash_table_contains(scan->source->expiring, key)) {
    g_free(scan->skipped);
    scan->skipped = g_strconcat(key, "/", NULL);
    return keep(scan);
  }
  const CliStore *store = scan->top->store;
  g_autofree char *path =
      store->hidden->len > 0 ? g_build_filename(scan->top->key, key, NULL) : NULL;
  g_autoptr(GError) error = NULL;
  if (path != NULL && cli_store_hider(store, path) != NULL &&
      !cli_store_check_uncovered(store, path, &error)) {
    cli_report(error);
    return REPORTED;
  }
  if (frame->type == QFS_SCAN_FILE)
    return take_file(scan, frame, name + frame->name_len);
  g_autofree char *named = g_build_filename(scan->top->absolute, key, NULL);
  cli_fail_errno(named, (int)frame->error, "it cannot be compared, so nothing was changed");
  return REPORTED;
}

static void end_comparison(Scan *scan) {
  scan->compared = NULL;
  if (scan->fd >= 0)
    cli_fd_close(g_steal_fd(&scan->fd));
}

static int compare_frame(Scan *scan, const QfsScanFrame *frame, const char *name) {
  const int result = frame->type == QFS_SCAN_FILE || frame->type == QFS_SCAN_ERROR
                         ? take_name(scan, frame, name)
                         : 0;
  if (result != 0 || scan->compared == NULL)
    return result;
  gboolean *differs = &scan->stored[scan->compared->index].differs;
  *differs |= frame->continues ? frame->data_len > scan->left : frame->data_len != scan->left;
  scan->left -= frame->data_len;
  if (!cli_source_compare(scan->source, scan->compared, scan->fd, name + frame->name_len,
                          frame->data_len, differs))
    return REPORTED;
  if (!frame->continues)
    end_comparison(scan);
  return 0;
}

static gboolean take_frame(const QfsScanFrame *frame, const char *name, gpointer data) {
  Scan *scan = data;
  scan->result = compare_frame(scan, frame, name);
  return scan->result == 0;
}

static gboolean read_store(Scan *scan) {
  const CliPath *top = scan->top;
  g_autoptr(GError) error = NULL;
  const gboolean has_run = cli_scan(
      top->store, &top->key, 1, (QfsScanOptions){.is_recursive = TRUE}, take_frame, scan, &error);
  end_comparison(scan);
  if (!has_run) {
    g_prefix_error(&error, "%s: ", top->absolute);
    cli_report(error);
  } else if (scan->result > 0) {
    cli_fail_errno(top->absolute, scan->result, NULL);
  }
  return has_run && scan->result == 0;
}

/* ---- The entries ---- */

static guint permissions(mode_t mode) {
  return mode & (S_ISDIR(mode) ? S_ISVTX | 0777 : 0777);
}

static CliEntryType type_of(mode_t mode) {
  if (S_ISDIR(mode))
    return CLI_ENTRY_DIRECTORY;
  return S_ISLNK(mode) ? CLI_ENTRY_SYMLINK : CLI_ENTRY_VALUE;
}

static CliEntry *add_put(GPtrArray *entries, const CliSourceFile *file, guint mode,
                         QfsModeUse use) {
  CliEntry *entry = cli_entries_add(entries, g_strdup(file->key));
  entry->type = type_of(file->mode);
  entry->action =
      (QfsKeyAction){.kind = QFS_KEY_PUT, .has_mode = TRUE, .mode = mode, .mode_use = use};
  return entry;
}

/* Adapts *mode to the ACL of the stored file, whose mask the group's bits would become. The result is
 * `listed_mode`, with which the file was scanned, if the file is to stay as it is. */
static gboolean fit_to_acl(const Scan *scan, const CliSourceFile *file, guint listed_mode,
                           guint *mode) {
  g_autofree char *path = g_build_filename(scan->top->absolute, file->key, NULL);
  g_autoptr(GBytes) acl = cli_read_acl(path);
  struct stat st;
  if (acl == NULL || !stat_key(scan, file->key, &st)) {
    cli_fail_errno(path, errno, "it cannot be compared, so nothing was changed");
    return FALSE;
  }
  *mode &= ~(qfs_acl_masked_rights(acl, st.st_mode) << 3);
  if (*mode == permissions(st.st_mode) ||
      (g_bytes_get_size(acl) > 0 && g_bytes_equal(acl, file->acl)))
    *mode = (listed_mode & 0777) | (*mode & S_ISVTX);
  /* The kernel would clear the bit, and new keys would belong to the caller's group. */
  if (*mode != listed_mode && S_ISDIR(st.st_mode) && (st.st_mode & S_ISGID) != 0 &&
      geteuid() != 0 && st.st_gid != getegid() && !group_member(st.st_gid)) {
    cli_fail_errno(path, EPERM,
                   "a new mode would clear its set-group-ID bit, because you are not in its group");
    return FALSE;
  }
  return TRUE;
}

/* Adds the entry for a file of the source, unless the store has it already. */
static gboolean subtract(const Scan *scan, const CliSourceFile *file) {
  CliDifference *difference = scan->difference;
  const Stored *stored = &scan->stored[file->index];
  const guint old_mode = permissions(stored->mode);
  guint mode = permissions(file->mode);
  const gboolean exists = ((file->mode ^ stored->mode) & S_IFMT) == 0,
                 sets_mode = difference->copies_modes && !S_ISLNK(file->mode);
  if (stored->is_emptied && !difference->may_empty) {
    cli_refuse(CLI_CODE_FAILED, CLI_REASON_EMPTY_SOURCE,
               "apply: %s/%s has no files, so its keys in the store would all be removed; if you "
               "mean that, add --force",
               scan->source->path, file->key);
    return FALSE;
  }
  if (exists && sets_mode && mode != old_mode && !fit_to_acl(scan, file, old_mode, &mode))
    return FALSE;
  if (exists && !stored->differs && (!sets_mode || mode == old_mode))
    return TRUE;
  CliEntry *entry =
      add_put(difference->entries, file, mode, sets_mode ? QFS_MODE_LISTED : QFS_MODE_INITIAL);
  QfsKeyAction *action = &entry->action;
  entry->replaces = !exists && stored->mode != 0;
  entry->is_new = stored->mode == 0;
  if (S_ISDIR(file->mode) && exists) {
    action->mode = (mode & old_mode) | ((mode | old_mode) & S_ISVTX);
    add_put(difference->modes, file, mode, QFS_MODE_LISTED);
  } else if (S_ISLNK(file->mode)) {
    entry->value = cli_value_of(g_bytes_new(file->target, strlen(file->target)));
  } else if (S_ISREG(file->mode)) {
    entry->goes_alone = exists && stored->has_links;
    action->has_condition = TRUE;
    action->if_timestamp = exists ? stored->timestamp : 0;
    /* An owner who states the mode may replace a read-only value. */
    if (exists && !sets_mode && (old_mode & S_IWUSR) == 0) {
      action->mode = old_mode;
      action->mode_use = QFS_MODE_LISTED;
    }
    return cli_source_load(scan->source, file, &entry->value);
  }
  return TRUE;
}

/* The order in which entries are carried out. */
typedef enum { PUT_DIRECTORY, PUT_VALUE, PUT_LINK, REMOVE_FILE, REMOVE_DIRECTORY } Turn;

static Turn turn_of(const CliEntry *entry) {
  static const Turn puts[] = {[CLI_ENTRY_DIRECTORY] = PUT_DIRECTORY,
                              [CLI_ENTRY_VALUE] = PUT_VALUE,
                              [CLI_ENTRY_SYMLINK] = PUT_LINK};
  if (entry->action.kind == QFS_KEY_PUT)
    return puts[entry->type];
  return entry->type == CLI_ENTRY_DIRECTORY ? REMOVE_DIRECTORY : REMOVE_FILE;
}

/* A directory is removed after those inside it. */
static gint by_turn(gconstpointer a, gconstpointer b) {
  const CliEntry *x = *(CliEntry *const *)a, *y = *(CliEntry *const *)b;
  if (turn_of(x) != turn_of(y))
    return (int)turn_of(x) - (int)turn_of(y);
  return turn_of(x) == REMOVE_DIRECTORY ? strcmp(y->key, x->key) : 0;
}

gboolean cli_difference_find(CliDifference *difference, const CliSource *source,
                             const CliPath *top) {
  difference->obstacles = cli_entries_new();
  difference->entries = cli_entries_new();
  difference->modes = cli_entries_new();
  g_autofree Stored *stored = g_new0(Stored, source->files->len);
  g_autoptr(GPtrArray) removals = cli_entries_new();
  g_autoptr(GArray) levels = g_array_new(FALSE, FALSE, sizeof(Level));
  g_autoptr(GString) key = g_string_new(NULL);
  Scan scan = {difference, source, top, stored, removals, levels, key, .fd = -1};
  gboolean is_fine = top->error == ENOENT || read_store(&scan);
  g_free(scan.skipped);
  for (guint i = 0; is_fine && i < source->files->len; i++)
    is_fine = subtract(&scan, source->files->pdata[i]);
  for (guint i = removals->len; i-- > 0;)
    if (((const CliEntry *)removals->pdata[i])->action.kind != QFS_KEY_DELETE)
      g_ptr_array_remove_index(removals, i);
  g_ptr_array_extend_and_steal(difference->entries, g_steal_pointer(&removals));
  g_ptr_array_sort(difference->obstacles, by_turn);
  g_ptr_array_sort(difference->entries, by_turn);
  return is_fine;
}

void cli_difference_clear(CliDifference *difference) {
  g_clear_pointer(&difference->obstacles, g_ptr_array_unref);
  g_clear_pointer(&difference->entries, g_ptr_array_unref);
  g_clear_pointer(&difference->modes, g_ptr_array_unref);
}
