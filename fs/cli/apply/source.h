/* source.h - the directory whose files `apply` stores. No symbolic link below it is followed.
 *
 * Errors: a function that returns NULL, FALSE or -1 has printed its error.
 */
#pragma once

#include "fs/cli/client/path.h"
#include "fs/cli/input/entry.h"

typedef struct CliSourceFile CliSourceFile;
struct CliSourceFile {
  char *key;    /* Relative to the source, for which it is empty. */
  mode_t mode;  /* It grants nobody more than the file's ACL does. */
  GBytes *acl;  /* See cli_read_acl. */
  char *target; /* Of a symbolic link, and otherwise NULL. */
  CliSourceFile *parent;
  gboolean has_keys; /* A directory has a file or link at some depth. */
  guint index;       /* In CliSource.files. */
};

typedef struct {
  const char *path;
  char **excluded; /* Patterns, or NULL. */
  CliPath *top;
  dev_t store_device;   /* That of the destination. */
  GHashTable *in_store; /* The inode numbers of the directories on that device. */
  GPtrArray *files;     /* A directory precedes its entries. The first is the source itself. */
  GHashTable *by_key;
  GHashTable *expiring; /* The keys that were left out, because they would lose their deadlines. */
} CliSource;

/* Lists the directory `path`, which must neither contain `destination` nor lie in it. Borrows `path` and
 * `excluded`. */
CliSource *cli_source_list(const char *path, char **excluded, const CliPath *destination);
void cli_source_free(CliSource *source);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CliSource, cli_source_free)

/* Returns TRUE if a file with this name is neither read nor removed. */
gboolean cli_source_excludes(const CliSource *source, const char *name);
/* Opens a regular file for reading. */
int cli_source_open(const CliSource *source, const CliSourceFile *file, guint64 *out_size);
/* Sets *out_differs unless the next bytes of `fd`, which is the open `file`, are `data`. */
gboolean cli_source_compare(const CliSource *source, const CliSourceFile *file, int fd,
                            const char *data, gsize len, gboolean *out_differs);
/* Reads a regular file into a value that is {0}. */
gboolean cli_source_load(const CliSource *source, const CliSourceFile *file, CliValue *out);
