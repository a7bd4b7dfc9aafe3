/* listing_scan.c - fills a listing from the frames of a scan. See listing.h. */
#include "fs/cli/common/error.h"
#include "fs/cli/tree/listing.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

typedef struct {
  CliListing *listing;
  const CliStore *store;
  const char *key;
  gboolean is_present;
  CliNeedsValue needs_value;
  gpointer data;

  CliListed *last;     /* The file that was added last, or NULL. */
  gboolean is_reading; /* The frames have the content of that file. */
  gboolean has_failed;
} Scan;

/* Returns the listed directory that is nearest above `key`, which follows `last` in the order of a scan. */
static CliListed *find_above(CliListed *last, const char *key) {
  for (CliListed *above = last; above != NULL; above = above->parent) {
    const gsize len = strlen(above->key);
    if (len == 0 || (strncmp(key, above->key, len) == 0 && key[len] == '/'))
      return above;
  }
  return NULL;
}

static gboolean check_visible(const Scan *scan, const CliListed *file) {
  if (!scan->is_present || scan->store->hidden->len == 0)
    return TRUE;
  g_autofree char *key = g_build_filename(scan->key, file->key, NULL);
  g_autoptr(GError) error = NULL;
  if (cli_store_hider(scan->store, key) == NULL ||
      cli_store_check_uncovered(scan->store, key, &error))
    return TRUE;
  cli_report(error);
  return FALSE;
}

static gboolean fail_at(const Scan *scan, const char *key, int error) {
  g_autofree char *path = g_build_filename(scan->listing->path, key, NULL);
  cli_fail_errno(path, error, scan->listing->consequence);
  return FALSE;
}

static void describe(CliListed *file, const QfsScanFrame *frame) {
  file->access = frame->access;
  file->listed_mode = frame->mode;
  file->timestamp = frame->timestamp;
  file->has_links = frame->links > 0;
  file->expires = frame->deadline_ms != 0;
  file->ino = frame->ino;
  file->btime_ns = frame->btime_ns;
  file->size = frame->size;
  if (!S_ISDIR(frame->mode) && !file->expires)
    cli_listed_count_as_key(file);
}

static gboolean wants(const Scan *scan, const CliListed *file, gboolean has_digest) {
  if (S_ISLNK(file->access.mode))
    return TRUE;
  return S_ISREG(file->access.mode) && scan->needs_value != NULL &&
         scan->needs_value(file, has_digest, scan->data);
}

/* Takes a frame that has a name. */
static gboolean take_name(Scan *scan, const QfsScanFrame *frame, const char *name) {
  const gboolean is_error = frame->type == QFS_SCAN_ERROR;
  scan->is_reading = FALSE;
  if (is_error && scan->last == NULL && frame->error == ENOENT)
    return TRUE;
  g_autofree char *key = g_strndup(name, frame->name_len);
  CliListed *above = *key != '\0' ? find_above(scan->last, key) : NULL;
  if (above != NULL && above->is_excluded)
    return TRUE;
  /* A directory whose entries cannot be read has two frames. */
  if (is_error && cli_listing_find(scan->listing, key) != NULL)
    return fail_at(scan, key, (int)frame->error);
  CliListed *file = scan->last = cli_listing_add(scan->listing, above, g_steal_pointer(&key));
  if (file->is_excluded)
    return TRUE;
  if (!check_visible(scan, file))
    return FALSE;
  if (frame->type != QFS_SCAN_FILE)
    return fail_at(scan, file->key, is_error ? (int)frame->error : EPROTO);
  if (file->parent == NULL && !S_ISDIR(frame->mode))
    return fail_at(scan, "", ENOTDIR);
  describe(file, frame);
  cli_listing_begin_content(scan->listing, file, wants(scan, file, FALSE));
  scan->is_reading = TRUE;
  return TRUE;
}

static gboolean take_content(Scan *scan, const QfsScanFrame *frame, const char *data) {
  CliListed *file = scan->last;
  if (!cli_listing_add_content(scan->listing, file, data, frame->data_len))
    return FALSE;
  if (frame->continues)
    return TRUE;
  cli_listing_end_content(scan->listing, file);
  if (file->has_value && !wants(scan, file, TRUE))
    cli_listed_drop_value(file);
  scan->is_reading = FALSE;
  return TRUE;
}

static gboolean take_frame(const QfsScanFrame *frame, const char *name, gpointer data) {
  Scan *scan = data;
  if (frame->type == QFS_SCAN_END)
    return TRUE;
  scan->has_failed = (frame->type != QFS_SCAN_DATA && !take_name(scan, frame, name)) ||
                     (scan->is_reading && !take_content(scan, frame, name + frame->name_len));
  return !scan->has_failed;
}

gboolean cli_listing_scan(CliListing *listing, const CliStore *store, const char *key,
                          guint64 snapshot, CliNeedsValue needs_value, gpointer data) {
  g_assert(listing->files->len == 0);
  Scan scan = {.listing = listing,
               .store = store,
               .key = key,
               .is_present = snapshot == 0,
               .needs_value = needs_value,
               .data = data};
  g_autoptr(GError) error = NULL;
  if (cli_scan_tree(store, key, listing->excluded, (QfsScanOptions){.snapshot = snapshot},
                    take_frame, &scan, &error))
    return !scan.has_failed;
  g_prefix_error(&error, "%s: ", listing->path);
  cli_report(error);
  return FALSE;
}
