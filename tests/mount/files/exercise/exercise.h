/* exercise.h - the state of one run of the exerciser, which applies random operations to a
 * filesystem and compares the results with a model.
 *
 * Every operation is logged with operation_begin, applied to the real files and to the model,
 * and compared immediately. At the first difference, differ() prints the seed, the most recent
 * operations and a replay command, and exits. All choices come from the generator `random`, so a
 * seed replays identically. The exception is the timing of node faults, which a second thread
 * injects. Everything else runs on one thread.
 */
#pragma once

#include "model.h"
#include "tests/sim/random.h"

#define OPEN_MAX_FILES 12
#define MAPS_MAX 4
#define LOG_LEN 60

typedef struct {
  int fd;
  int flags;
  Node *node;      /* The open file in the model. This struct holds a reference to it. */
  guint64 offset;  /* File position for read(2) and write(2). */
  guint64 read_to; /* Offset at which the last read through this descriptor ended. */
  /* The values (GBytes) that an open with O_TRUNC has replaced while this descriptor was
   * reading. */
  GPtrArray *replaced;
} Open;

typedef struct {
  guint8 *start;
  gsize len; /* Length of the mapping in bytes. */
  gboolean writable;
  Node *node; /* The mapped file in the model. This struct holds a reference to it. */
} Map;

typedef struct {
  /* Command-line options. */
  const char *program, *directory;
  const char *remount; /* Command that remounts the filesystem, or NULL. */
  const char *faults;  /* Mount point in which node faults are injected, or NULL. */
  guint64 seed, operations;
  guint size_max; /* Maximum size of a file in bytes. */
  gboolean trace;
  /* TRUE if the kernel allows MAP_SHARED on descriptors that bypass the page cache (Linux 6.6
   * and later). */
  gboolean maps_direct;

  SimRandom random;
  Model *model;
  GPtrArray *open; /* The open descriptors (Open). */
  GPtrArray *maps; /* The current mappings (Map). */
  guint64 count;   /* Number of operations so far. */
  gint64 now_ns;   /* Wall-clock time at which the current operation began. */
  char *log[LOG_LEN];
  guint64 logged;
  guint faults_done;
} Exercise;

static inline guint below(Exercise *e, guint n) {
  return sim_random_below(&e->random, n);
}
static inline gboolean percent(Exercise *e, guint n) {
  return sim_random_percent(&e->random, n);
}

/* Logs the description of the next operation and records its start time. */
void operation_begin(Exercise *e, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* Reports a difference between the filesystem and the model, and exits with status 1. */
void differ(Exercise *e, const char *format, ...) G_GNUC_PRINTF(2, 3) G_GNUC_NORETURN;
/* Checks the `result` and errno of a system call. The call must have failed with `error`, or
 * succeeded if `error` is 0. */
void expect(Exercise *e, long result, int error);

/* The functions of compare.c. Each ends the run if the real files differ from the model. */
void compare_stat(Exercise *e, Node *node, const struct stat *st, const char *how);
/* Compares the attributes through `fd`, and the content if `fd` is open for reading. */
void compare_fd(Exercise *e, Node *node, int fd, int flags);
void compare_node(Exercise *e, Node *node);   /* Compares one node by a randomly chosen method. */
void compare_listing(Exercise *e, Node *dir); /* Compares the names and types in a directory. */
void compare_tree(Exercise *e);               /* Compares all files, descriptors and mappings. */

/* Each of these functions performs at most one random operation of its category. */
void operate_on_names(Exercise *e);
void operate_on_bytes(Exercise *e);
void operate_on_attributes(Exercise *e);
void operate_on_maps(Exercise *e);

/* These functions pick a random target for an operation. If they find none, any_dir returns the
 * root and the others return NULL. */
Node *any_dir(Exercise *e);
Name *any_name(Exercise *e);
Node *any_file(Exercise *e);
/* Returns a random file name, which may already exist. The string is valid until the next call. */
const char *any_text(Exercise *e);

void close_one(Exercise *e, guint index);
void unmap_one(Exercise *e, guint index);
void close_all(Exercise *e);

/* A background thread that makes a minority of the store's nodes fail and return
 * (node_faults.c). */
typedef struct NodeFaults NodeFaults;
NodeFaults *node_faults_start(const char *mount, guint64 seed);
/* These calls bracket each operation. They let the fault thread pause the operations until all
 * writes are durable, before it crashes a second node. Both accept NULL. */
void node_faults_enter(NodeFaults *faults);
void node_faults_leave(NodeFaults *faults);
/* Stops the fault thread, waits until all nodes are up, and frees `faults`. Returns how many
 * times a node failed or returned. */
guint node_faults_stop(NodeFaults *faults);
