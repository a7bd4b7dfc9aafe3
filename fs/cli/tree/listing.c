/* listing.c - keeps the files of a tree, and computes the digests of their values. See listing.h. */
#include "fs/cli/tree/listing.h"

#include "fs/cli/common/arguments.h"
#include "storage/record/hash.h"

#include <sys/stat.h>

#define SECRET_WORDS 48

static void listed_free(gpointer data) {
  CliListed *file = data;
  g_free(file->key);
  g_clear_pointer(&file->value.bytes, g_bytes_unref);
  g_free(file);
}

CliListing *cli_listing_new(const char *path, const char *const *excluded) {
  CliListing *listing = g_new(CliListing, 1);
  *listing = (CliListing){.path = path,
                          .excluded = excluded,
                          .consequence = "it cannot be compared",
                          .files = g_ptr_array_new_with_free_func(listed_free),
                          .by_key = g_hash_table_new(qfs_str_hash, g_str_equal),
                          .hashing = XXH3_createState()};
  return listing;
}

void cli_listing_free(CliListing *listing) {
  g_hash_table_unref(listing->by_key);
  g_ptr_array_unref(listing->files);
  XXH3_freeState(listing->hashing);
  g_free(listing);
}

CliListed *cli_listing_find(const CliListing *listing, const char *key) {
  return g_hash_table_lookup(listing->by_key, key);
}

gboolean cli_listed_have_same_type(const CliListed *a, const CliListed *b) {
  return (a->access.mode & S_IFMT) == (b->access.mode & S_IFMT);
}

gboolean cli_listed_have_same_content(const CliListed *a, const CliListed *b) {
  if (!cli_listed_have_same_type(a, b))
    return FALSE;
  return S_ISDIR(a->access.mode) || (a->size == b->size && XXH128_isEqual(a->digest, b->digest));
}

CliListed *cli_listing_add(CliListing *listing, CliListed *parent, char *key) {
  g_assert((parent == NULL) == (listing->files->len == 0));
  CliListed *file = g_new(CliListed, 1);
  *file = (CliListed){.key = key, .parent = parent, .index = listing->files->len};
  file->is_excluded =
      parent != NULL && cli_is_excluded((char **)listing->excluded, qfs_key_name(key));
  g_ptr_array_add(listing->files, file);
  if (!file->is_excluded)
    g_hash_table_insert(listing->by_key, key, file);
  return file;
}

void cli_listed_count_as_key(const CliListed *file) {
  for (CliListed *above = file->parent; above != NULL && !above->has_keys; above = above->parent)
    above->has_keys = TRUE;
}

/* ---- Values ---- */

static const guint32 *secret(void) {
  static guint32 words[SECRET_WORDS];
  static gboolean is_chosen;
  for (guint i = 0; !is_chosen && i < SECRET_WORDS; i++)
    words[i] = g_random_int();
  is_chosen = TRUE;
  return words;
}

void cli_listing_begin_content(CliListing *listing, CliListed *file, gboolean holds) {
  g_assert(!file->has_value);
  XXH3_128bits_reset_withSecret(listing->hashing, secret(), SECRET_WORDS * sizeof(guint32));
  file->size = 0;
  file->has_value = holds;
}

gboolean cli_listing_add_content(CliListing *listing, CliListed *file, const void *data,
                                 gsize len) {
  if (len == 0)
    return TRUE;
  XXH3_128bits_update(listing->hashing, data, len);
  file->size += len;
  if (!file->has_value)
    return TRUE;
  if (!S_ISLNK(file->access.mode))
    return cli_value_grow(&file->value, data, len);
  g_assert(file->value.bytes == NULL); /* A target comes in one piece, and stays in memory. */
  file->value = cli_value_of(g_bytes_new(data, len));
  return TRUE;
}

void cli_listing_end_content(CliListing *listing, CliListed *file) {
  file->digest = XXH3_128bits_digest(listing->hashing);
}

void cli_listed_drop_value(CliListed *file) {
  cli_value_discard_last(&file->value);
  file->has_value = FALSE;
}
