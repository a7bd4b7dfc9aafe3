/* state.c - reads DIR at one point in time, with everything that decides who can read it. */
#include "fs/cli/sync/sync_private.h"

#include "fs/cli/client/info.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#define READ_TRIES 3
#define SEARCH_BITS (S_IXUSR | S_IXGRP | S_IXOTH)

typedef enum {
  READ_DONE,
  READ_FAILED, /* An error has been printed. */
  READ_STALE,  /* Something that the scan does not cover has changed meanwhile. */
} Outcome;

void sync_state_free(SyncState *state) {
  g_clear_pointer(&state->gates, g_array_unref);
  g_hash_table_unref(state->acls);
  cli_listing_free(state->listing);
  g_free(state);
}

/* ---- The way to DIR ---- */

static CliPath *find_directory(const char *path) {
  /* Another user's link must not choose what root's service loads. */
  g_autoptr(CliPath) top = cli_find(path, CLI_PATH_FOLLOW | CLI_PATH_CHANGES);
  if (top == NULL || cli_refuse_reserved(path, top->key))
    return NULL;
  if (top->error == 0 && S_ISDIR(top->st.stx_mode))
    return g_steal_pointer(&top);
  cli_fail_errno(path, top->error != 0 ? top->error : ENOTDIR, "nothing was published");
  return NULL;
}

static void rights_clear(gpointer rights) {
  g_bytes_unref(((SyncRights *)rights)->acl);
}

/* Returns the rights of the directories above `top` that keep somebody out, also outside the store. */
static GArray *read_gates(const CliPath *top) {
  g_autoptr(GArray) gates = g_array_new(FALSE, FALSE, sizeof(SyncRights));
  g_array_set_clear_func(gates, rights_clear);
  g_auto(GStrv) names = g_strsplit(top->absolute, "/", -1);
  g_auto(CliFd) dir = -1;
  for (guint i = 0; names[i + 1] != NULL; i++) {
    cli_fd_replace(&dir, cli_open_without_links(dir, i > 0 ? names[i] : "/", O_PATH | O_DIRECTORY));
    SyncRights rights;
    if (dir < 0 || !sync_rights_read(dir, &rights)) {
      cli_fail_errno(top->absolute, errno, "the rights of a directory above it cannot be read");
      return NULL;
    }
    if ((rights.access.strict_mode & SEARCH_BITS) != SEARCH_BITS)
      g_array_append_val(gates, rights);
    else
      rights_clear(&rights);
  }
  return g_steal_pointer(&gates);
}

static gboolean gates_equal(const GArray *a, const GArray *b) {
  gboolean are_equal = a->len == b->len;
  for (guint i = 0; are_equal && i < a->len; i++)
    are_equal = sync_access_equal(&g_array_index(a, SyncRights, i).access,
                                  &g_array_index(b, SyncRights, i).access);
  return are_equal;
}

/* After the switch of a link, the scan may have seen a former release that was being removed. */
static Outcome confirm_way(const SyncState *state, const CliPath *top) {
  g_autoptr(CliPath) again = find_directory(state->listing->path);
  g_autoptr(GArray) gates = again != NULL ? read_gates(again) : NULL;
  if (gates == NULL)
    return READ_FAILED;
  const CliListed *scanned = cli_listing_find(state->listing, "");
  const gboolean is_same = scanned != NULL && strcmp(again->absolute, top->absolute) == 0 &&
                           (*top->key == '\0' || scanned->ino == again->st.stx_ino);
  return is_same && gates_equal(gates, state->gates) ? READ_DONE : READ_STALE;
}

/* ---- The files ---- */

/* A scan has only the digest of an ACL. */
static Outcome read_acl(SyncState *state, CliListed *file, const CliPath *top) {
  g_auto(CliFd) fd = cli_open_below(top->file, file->key, O_PATH);
  SyncRights rights;
  if (fd < 0 || !sync_rights_read(fd, &rights)) {
    const int error = errno;
    if (error == ENOENT || error == ENOTDIR || error == ELOOP)
      return READ_STALE;
    g_autofree char *path = g_build_filename(state->listing->path, file->key, NULL);
    cli_fail_errno(path, error, "nothing was published");
    return READ_FAILED;
  }
  g_hash_table_insert(state->acls, file, rights.acl);
  return sync_access_equal(&rights.access, &file->access) ? READ_DONE : READ_STALE;
}

static Outcome examine(SyncState *state, CliListed *file, const CliPath *top) {
  const mode_t mode = file->access.mode;
  if (file->is_excluded)
    return READ_DONE;
  state->n_keys += S_ISDIR(mode) ? 0 : 1;
  if (S_ISLNK(mode))
    return sync_link_adapt(state->listing, file, top) ? READ_DONE : READ_FAILED;
  if (S_ISREG(mode) || S_ISDIR(mode))
    return file->access.acl_digest != 0 ? read_acl(state, file, top) : READ_DONE;
  g_autofree char *path = g_build_filename(state->listing->path, file->key, NULL);
  cli_refuse(
      CLI_CODE_NOT_A_KEY, CLI_REASON_WRONG_TYPE,
      "sync: nothing was published, because %s is a special file; remove it, or --exclude it",
      path);
  return READ_FAILED;
}

static gboolean read_mount(SyncState *state, const CliStore *store) {
  g_autoptr(GError) error = NULL;
  g_autoptr(CliStoreInfo) info = cli_info_read(store, &error);
  if (info == NULL) {
    cli_report_for(store->path, error);
    return FALSE;
  }
  if (info->is_encrypted)
    cli_values_stay_in_memory();
  state->admits_others = info->admits_others;
  return TRUE;
}

static gboolean needs_every_value(const CliListed *file, gboolean has_digest, gpointer data) {
  return TRUE;
}

static Outcome fill(SyncState *state) {
  CliListing *listing = state->listing;
  g_autoptr(CliPath) top = find_directory(listing->path);
  if (top == NULL || !read_mount(state, top->store))
    return READ_FAILED;
  state->gates = read_gates(top);
  if (state->gates == NULL ||
      !cli_listing_scan(listing, top->store, top->key, 0, needs_every_value, NULL))
    return READ_FAILED;
  Outcome outcome = confirm_way(state, top);
  for (guint i = 0; outcome == READ_DONE && i < listing->files->len; i++)
    outcome = examine(state, listing->files->pdata[i], top);
  if (outcome != READ_DONE || state->n_keys > 0)
    return outcome;
  cli_refuse(CLI_CODE_FAILED, CLI_REASON_EMPTY_SOURCE,
             "sync: nothing was published, because %s has no keys", listing->path);
  return READ_FAILED;
}

SyncState *sync_state_read(const char *path, const char *const *excluded) {
  for (guint i = 0; i < READ_TRIES; i++) {
    g_autoptr(SyncState) state = g_new0(SyncState, 1);
    state->listing = cli_listing_new(path, excluded);
    state->listing->consequence = "nothing was published";
    state->acls = g_hash_table_new_full(NULL, NULL, NULL, (GDestroyNotify)g_bytes_unref);
    const Outcome outcome = fill(state);
    if (outcome != READ_STALE)
      return outcome == READ_DONE ? g_steal_pointer(&state) : NULL;
    cli_values_discard_all();
  }
  cli_fail(CLI_CODE_BUSY,
           "sync: nothing was published, because %s or its rights kept being replaced", path);
  return NULL;
}

/* ---- Comparisons ---- */

static gboolean is_contained(const SyncState *old, const SyncState *new, gboolean compares_values) {
  if (old->admits_others != new->admits_others || !gates_equal(old->gates, new->gates))
    return FALSE;
  for (guint i = 0; i < old->listing->files->len; i++) {
    const CliListed *file = old->listing->files->pdata[i];
    if (file->is_excluded)
      continue;
    const CliListed *other = cli_listing_find(new->listing, file->key);
    if (other == NULL || !sync_access_equal(&file->access, &other->access))
      return FALSE;
    if (compares_values && !cli_listed_have_same_content(file, other))
      return FALSE;
  }
  return TRUE;
}

gboolean sync_state_keeps_readers(const SyncState *old, const SyncState *new) {
  return is_contained(old, new, FALSE);
}

gboolean sync_state_equal(const SyncState *a, const SyncState *b) {
  return g_hash_table_size(a->listing->by_key) == g_hash_table_size(b->listing->by_key) &&
         is_contained(a, b, TRUE);
}
