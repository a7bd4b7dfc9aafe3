/* model.h - an in-memory model of the expected state of a directory tree.
 *
 * The model stores nodes (its inodes) with their names, content, attributes and expected
 * timestamps. It never accesses the real files. A node exists while it has a name, an open
 * descriptor or a mapping. A directory has at most one name. The model is not thread-safe, and
 * misuse fails an assertion.
 */
#pragma once

#include <glib.h>
#include <sys/stat.h>

/* The model's expectation for a timestamp that the filesystem chooses. */
typedef enum {
  STAMP_UNKNOWN, /* Any value is accepted. */
  STAMP_SEEN,    /* The timestamp must equal `value`, which was last observed or set. */
  STAMP_CHANGED, /* The timestamp was updated and must not be earlier than `low`. */
  STAMP_PERHAPS, /* The timestamp either equals `value` or is not earlier than `low`. */
  STAMP_ANY,     /* Any value is accepted once, and must then stay the same. */
} StampState;

typedef struct {
  StampState state;
  gint64 value, low;
} Stamp;

typedef struct Node Node;
typedef struct Name Name;

struct Name {
  Node *dir;
  char *text;
  Node *node;
  guint index; /* Position of this name in Model.names. */
};

struct Node {
  guint serial;
  guint refs; /* Number of names, descriptors and mappings that refer to the node. */
  mode_t mode;
  uid_t uid;
  gid_t gid;
  ino_t ino; /* Inode number, or 0 if it has not been observed since the last mount. */
  Stamp mtime, ctime, atime;
  GPtrArray *names;  /* The node's hard links (Name). The array does not own them. */
  GTree *children;   /* For a directory, maps each file name to its Name, which it owns. */
  GByteArray *bytes; /* Content of a regular file. */
  char *target;      /* Target of a symbolic link. */
  GTree *xattrs;     /* Maps the name of each extended attribute to its value (GBytes). */
  guint subdirs;
  /* TRUE while a shared mapping may have dirty pages, which makes mtime and ctime unpredictable. */
  gboolean mapped;
};

typedef struct {
  Node *root;       /* The root directory, which has no Name. */
  GPtrArray *names; /* Every Name in the tree, in an arbitrary order that the seed determines. */
  guint next_serial;
  uid_t uid;
  gid_t gid;
} Model;

Model *model_new(void);
void model_free(Model *model);

Node *node_ref(Node *node);
void node_unref(Node *node); /* Releases a reference. `node` may be NULL. */
static inline gboolean node_is_dir(const Node *node) {
  return S_ISDIR(node->mode);
}
static inline gboolean node_is_file(const Node *node) {
  return S_ISREG(node->mode);
}

/* Creates a node without a name, whose timestamps must not be earlier than `now_ns`. The caller
 * owns the returned reference. */
Node *model_node_new(Model *model, mode_t mode, gint64 now_ns);
/* Links `node` into `dir` under the unused name `text`, and updates the directory's timestamps. */
Name *model_link(Model *model, Node *dir, const char *text, Node *node, gint64 now_ns);
/* Removes and frees `name`, which releases its reference to the node. */
void model_unlink(Model *model, Name *name, gint64 now_ns);
/* Swaps the nodes that two names refer to. */
void model_exchange(Model *model, Name *a, Name *b, gint64 now_ns);

Name *model_find(const Node *dir, const char *text);
/* Returns a newly allocated path of `node` relative to the root ("."), or NULL if the node has
 * no name. `which` selects one of its hard links. */
char *node_path(const Node *node, guint which);
char *name_path(const Node *dir, const char *text);
guint node_depth(const Node *dir);
/* Returns TRUE if `node` is `dir` or a descendant of `dir`. */
gboolean node_is_below(const Node *node, const Node *dir);

/* Writes `bytes` into the modelled file at `offset`. A gap after the previous end is filled with
 * zeros. */
void node_write(Node *node, guint64 offset, gconstpointer bytes, gsize len);
void node_resize(Node *node, guint64 size);
/* Zeroes a range of the file without extending the file. */
void node_zero(Node *node, guint64 offset, guint64 len);

void stamp_set(Stamp *stamp, gint64 value);
void stamp_changed(Stamp *stamp, gint64 now_ns);
void stamp_perhaps(Stamp *stamp, gint64 now_ns);
/* Returns FALSE if the observed timestamp `seen` contradicts the model. Otherwise `seen` becomes
 * the expected value, unless the state is STAMP_UNKNOWN. */
gboolean stamp_check(Stamp *stamp, gint64 seen, gint64 now_ns);
/* Records a change of the content or size, which updates mtime and ctime. */
void node_modified(Node *node, gint64 now_ns);
/* Records a change by write(2), truncate(2) or a similar call. Such a call also clears the
 * set-ID bits unless root makes it. */
void node_written(Node *node, gint64 now_ns);
void node_drop_setid(Node *node);
/* Records that the node's mappings have no dirty pages any more, so that its timestamps must be
 * stable from the next observation on. */
void node_written_back(Node *node);
/* Records a change of the attributes or hard links, which updates only ctime. */
void node_status_changed(Node *node, gint64 now_ns);
