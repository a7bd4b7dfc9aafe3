/* damage.h - chooses faults and applies them to the files of a store. */
#pragma once

#include "tests/corruption/survey.h"

typedef enum {
  FAULT_FLIP,       /* One bit changes. */
  FAULT_ZERO,       /* One sector reads as zeros. */
  FAULT_SWAP,       /* Two pages of a file change places. */
  FAULT_FOREIGN,    /* A page is replaced by the page that another node has in its place. */
  FAULT_LOST_WRITE, /* A page has an earlier content. */
  FAULTS
} Fault;
extern const char *const fault_names[FAULTS];

typedef struct {
  const char *store;
  const char *earlier_store; /* A copy of the store from an earlier time. */
  guint nodes, replicas;
  gboolean is_open;
  /* Damage every node, but leave one intact copy of each record and each large value. A damaged log
   * counts as the loss of all of its node's copies. */
  gboolean on_all_nodes;
} DamageTarget;

typedef struct {
  /* The first fault. The other nodes often get the same fault in the same kind of part. */
  Fault fault;
  guint node;
  Part part;
  GBytes *written;  /* The bytes that the first fault has written. */
  GBytes *replaced; /* The previous content of all damaged parts. */
} Damage;

/* Damages the store without changing the modification times of its files, as a bad disk would.
 * Describes each fault on the standard error stream. */
Damage damage_store(const DamageTarget *target, GRand *rand);

/* Returns the newly allocated path of a node's directory. */
char *node_dir(const char *store, guint node);
/* Reads a range of a node's file. Bytes that the file does not have read as zeros. */
GBytes *read_range(const char *store, guint node, const char *file, gsize offset, gsize len);
