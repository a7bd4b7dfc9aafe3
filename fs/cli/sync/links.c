/* links.c - decides what becomes of a symbolic link in the copy.
 *
 * A link is followed one name at a time: within DIR through the listing, and elsewhere through the kernel.
 *
 * - If it enters DIR from outside, it is pointed to the copy.
 * - If it ends outside DIR, it must get there by an absolute path and through no store, which would show unchecked
 *   values and fail during an outage. Its owner must be trusted too, because the copy of the link is the caller's.
 *
 * A name that DIR lacks counts as a directory, because the check may create it. A loop within DIR leads nowhere in
 * the copy either, so it is published.
 */
#include "fs/cli/sync/sync_private.h"

#include "fs/cli/client/key.h"
#include "fs/cli/client/link_trust.h"
#include "fs/cli/client/probe.h"
#include "fs/cli/common/error.h"

#include <string.h>

#define LINKS_MAX 40 /* As in the kernel. */

typedef struct {
  const CliListing *listing;
  const char *top; /* The absolute path of DIR. */
  CliPathFlags flags;
  GString *at; /* The absolute path that the walk has reached. */
  guint n_links;
  gboolean is_astray; /* The walk is outside DIR, on a way that the copy must not take. */
  GError **error;
} Walk;

/* Returns the key that the walk has reached, or NULL if it is outside DIR. */
static const char *key_reached(const Walk *walk) {
  if (!cli_is_within(walk->at->str, walk->top))
    return NULL;
  const char *rest = walk->at->str + strlen(walk->top);
  return rest + (*rest == '/');
}

static void go_up(Walk *walk) {
  g_autofree char *parent = g_path_get_dirname(walk->at->str);
  g_string_assign(walk->at, parent);
}

static gboolean is_in_store(const char *path) {
  /* A link such as /dev/stdout may lead to a pipe, which has no path. */
  g_autoptr(QfsMount) mount = *path == '/' ? cli_mount_of(path) : NULL;
  return mount != NULL;
}

static gboolean step_outside(Walk *walk, const char *name) {
  g_autofree char *path = g_build_filename(walk->at->str, name, NULL);
  g_autoptr(CliPath) found = cli_path_resolve(path, walk->flags, walk->error);
  if (found == NULL)
    return FALSE;
  g_string_assign(walk->at, found->absolute);
  walk->is_astray |= is_in_store(found->absolute);
  for (guint i = 0; i < found->followed->len; i++)
    walk->is_astray |= is_in_store(found->followed->pdata[i]);
  if (key_reached(walk) != NULL)
    walk->is_astray = FALSE;
  return TRUE;
}

static gboolean is_in_loop(const Walk *walk) {
  return walk->n_links > LINKS_MAX;
}

static gboolean follow(Walk *walk, const CliListed *link, char **out_entry);

static gboolean step_inside(Walk *walk, const char *name) {
  if (strcmp(name, "..") == 0) {
    go_up(walk);
    walk->is_astray = key_reached(walk) == NULL;
    return TRUE;
  }
  g_string_append_printf(walk->at, "/%s", name);
  const CliListed *file = cli_listing_find(walk->listing, key_reached(walk));
  return file == NULL || !S_ISLNK(file->access.mode) || follow(walk, file, NULL);
}

/* Goes from `link`, which the walk has reached, to its target. If the text of the link enters DIR, *out_entry is
 * replaced with an equivalent path that starts at DIR. `out_entry` may be NULL. */
static gboolean follow(Walk *walk, const CliListed *link, char **out_entry) {
  walk->n_links++;
  if (is_in_loop(walk))
    return TRUE;
  g_autofree char *target = g_strndup(g_bytes_get_data(link->value.bytes, NULL), link->size);
  go_up(walk);
  if (*target == '/')
    g_string_assign(walk->at, "/");
  g_auto(GStrv) names = g_strsplit(target, "/", -1);
  for (char **name = names; *name != NULL && !is_in_loop(walk); name++) {
    if (**name == '\0' || strcmp(*name, ".") == 0)
      continue;
    const gboolean was_inside = key_reached(walk) != NULL;
    if (!(was_inside ? step_inside(walk, *name) : step_outside(walk, *name)))
      return FALSE;
    const char *key = key_reached(walk);
    if (!was_inside && key != NULL && out_entry != NULL) {
      g_autofree char *rest = g_strjoinv("/", name + 1);
      g_free(*out_entry);
      *out_entry = g_build_filename(key, rest + strspn(rest, "/"), NULL);
    }
  }
  return TRUE;
}

/* Points `link` to `path`, which is relative to DIR. */
static void retarget(CliListing *listing, CliListed *link, const char *path) {
  g_autoptr(GString) target = g_string_new(NULL);
  for (const CliListed *dir = link->parent; dir->parent != NULL; dir = dir->parent)
    g_string_append(target, "../");
  g_string_append(target, *path != '\0' ? path : ".");
  g_clear_pointer(&link->value.bytes, g_bytes_unref);
  link->has_value = FALSE;
  cli_listing_begin_content(listing, link, TRUE);
  cli_listing_add_content(listing, link, target->str, target->len);
  cli_listing_end_content(listing, link);
}

static gboolean may_lead_to(uid_t owner, const char *path) {
  if (cli_is_root_or_caller(owner))
    return TRUE;
  g_autoptr(CliPath) target = cli_path_resolve(path, CLI_PATH_REDIRECTED, NULL);
  return target != NULL && cli_owns_target(owner, target);
}

gboolean sync_link_adapt(CliListing *listing, CliListed *link, const CliPath *top) {
  const uid_t owner = link->access.uid;
  g_autofree char *name = g_build_filename(listing->path, link->key, NULL), *entry = NULL;
  g_autoptr(GError) error = NULL;
  g_autoptr(GString) at = g_string_new(top->absolute);
  g_string_append_printf(at, "/%s", link->key);
  Walk walk = {.listing = listing,
               .top = top->absolute,
               .flags = CLI_PATH_FOLLOW | CLI_PATH_CHANGES,
               .at = at,
               .error = &error};
  if (!cli_is_root_or_caller(owner))
    walk.flags |= CLI_PATH_REDIRECTED;
  if (!follow(&walk, link, &entry)) {
    g_prefix_error(&error,
                   "sync: nothing was published, because the link %s cannot be followed: ", name);
    cli_report(error);
    return FALSE;
  }
  if (walk.is_astray) {
    cli_refuse(
        CLI_CODE_FAILED, CLI_REASON_WRONG_TYPE,
        "sync: nothing was published, because the link %s leads to %s by a way that the copy "
        "would lack; sync a directory that contains both, or --exclude the link",
        name, at->str);
    return FALSE;
  }
  if (key_reached(&walk) == NULL && !may_lead_to(owner, at->str)) {
    cli_refuse(CLI_CODE_DENIED, CLI_REASON_UNTRUSTED_LINK,
               "sync: nothing was published, because the link %s belongs to user %u, who does not "
               "own its target %s; --exclude the link, or create it yourself if you trust it",
               name, (guint)owner, at->str);
    return FALSE;
  }
  if (entry != NULL)
    retarget(listing, link, entry);
  return TRUE;
}
