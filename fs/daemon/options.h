/* options.h - what `-o` says, parsed and checked without touching the disk.
 *
 * Owns: the names, ranges and defaults of the mount options; which of them go on to libfuse. Leaves
 * to others: whether the store and the mountpoint are usable (fs/cli/mount.c, mountpoint.c).
 *
 * Use: new, add for each -o in order, finish, perhaps adopt_store, settle; then `engine` is
 * complete. Of an option that is given twice the last one counts. A comma or a backslash in a value
 * is written
 * `\,` or `\\`. Errors (QFS_OPTIONS_ERROR) are one line, fit for standard error.
 *
 * Threading: one thread at a time per object.
 */
#pragma once

#include "cluster/engine.h"
#include "fs/daemon/option_values.h"

#include <sys/socket.h>

G_BEGIN_DECLS

#define QFS_OPTIONS_NODES_DEFAULT 5
#define QFS_OPTIONS_TIMEOUT_MS_DEFAULT 2000
#define QFS_OPTIONS_TIMEOUT_MS_ETCD 5000 /* an election takes about 2 s */
#define QFS_OPTIONS_TIMEOUT_MS_MIN 100
#define QFS_OPTIONS_TIMEOUT_MS_MAX 600000
#define QFS_OPTIONS_GRACE_S_DEFAULT 86400
#define QFS_OPTIONS_SCRUB_S_DEFAULT 86400
/* What the mount table and fstab have in place of a store's directory. */
#define QFS_ETCD_SOURCE "etcd"

typedef struct {
  QfsEngineConfig engine; /* nodes, replicas: 0 until given or settled; paths are owned */
  gboolean is_etcd;       /* engine=etcd: there are no nodes, and `engine.store` is NULL */
  /* the name of the first option that only this engine has; NULL: none was given */
  char *of_embedded, *of_etcd;
  gboolean wants_atime;
  gboolean uring, nodiratime;
  guint cached_names; /* 0: the default */
  gboolean ephemeral; /* `engine.store` is chosen, made and removed by who mounts */
  char *temporary;   /* the directory for an ephemeral store, if it is there already: ephemeral.h */
  gboolean is_brief; /* it is mounted for one command: the options are not remembered */
  gboolean is_new;   /* the mount makes the store: set by who looked */
  gboolean adopts_replicas;        /* engine.replicas is the store's, not given */
  char *note;                      /* a line for who mounts, with its end; NULL: none */
  char *log;                       /* the file that messages go to; NULL: none */
  struct sockaddr_storage metrics; /* where they are served by HTTP; family AF_UNSPEC: nowhere */
  socklen_t metrics_len;
  gboolean allow_other; /* allow_other or allow_root is among `fuse` */
  gboolean fsname_given;
  /* element-type char*: what was given, unescaped, but for what the store itself knows, and
   * `log` */
  GPtrArray *others;
  GPtrArray *fuse; /* element-type char*: options for libfuse, each unescaped */
} QfsOptions;

QfsOptions *qfs_options_new(void);
void qfs_options_free(QfsOptions *options); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsOptions, qfs_options_free)

/* Adds one comma-separated list. On failure `options` is fit only for free. */
gboolean qfs_options_add(QfsOptions *options, const char *list, GError **error);

/* The store that is meant when none is named; newly allocated. */
char *qfs_options_default_store(void);
/* The store's directory, or its prefix and endpoints; newly allocated. */
char *qfs_options_store_name(const QfsEngineConfig *engine);
/* Fills in the store's directory and the engine's defaults; refuses options that do not fit. */
gboolean qfs_options_finish(QfsOptions *options, GError **error);

/* An existing store has, or is about to have, `nodes` and `replicas`: they stand in for what was
 * not given. */
void qfs_options_adopt_store(QfsOptions *options, guint nodes, guint replicas);

/* Fills in defaults of nodes and replicas and checks them against each other and against nodeI=. */
gboolean qfs_options_settle(QfsOptions *options, GError **error);

/* The options for libfuse as one -o argument, escaped, the store's directory as fsname unless
 * another was given; newly allocated. */
char *qfs_options_fuse_string(const QfsOptions *options);
/* What was given, for -o, but for the store, what it knows itself (nodes, replicas, their places),
 * and what only mount(8) uses; newly allocated. */
char *qfs_options_others(const QfsOptions *options);
/* `name`, such as "store=", and `value` for -o; newly allocated. */
char *qfs_options_escape(const char *name, const char *value);
/* Is `name` among the options for libfuse? */
gboolean qfs_options_has_fuse(const QfsOptions *options, const char *name);

G_END_DECLS
