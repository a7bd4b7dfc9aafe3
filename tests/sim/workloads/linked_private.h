/* linked_private.h - state shared by the files of the hard link workload.
 *
 * linked.c contains the clients, linked_model.c contains the model of the expected state, and
 * linked_check.c compares an idle store with the model. The invariants and the rules for
 * threading and errors are in linked.h.
 */
#pragma once

#include "linked.h"

#define SIM_LINKED_NAMES 5
#define SIM_LINKED_NONE G_MAXUINT
/* First number for the values of this workload, chosen not to collide with other operations. */
#define SIM_LINKED_VALUE_BASE 2000000
/* Value index of the whiteout file that a rename can leave. It is empty and cannot be written. */
#define SIM_LINKED_WHITEOUT 0

typedef struct {
  guint value; /* Index of the file's value in the `values` array. */
  /* Key of the file's shared record, or NULL if the file has only one name or the key is
   * unknown. */
  char *key;
} SimLinkedFile;

typedef struct {
  char *key;
  guint value;
  gboolean certain;
} SimOrphan;

struct SimLinked {
  SimRandom random;
  gboolean active, concurrent;
  guint busy;                   /* Number of clients with a pending request. */
  guint left;                   /* Number of operations still to be started. */
  gboolean known;               /* TRUE if `name` and `files` match the store. */
  guint name[SIM_LINKED_NAMES]; /* For each name, the index of its file, or SIM_LINKED_NONE. */
  GPtrArray *files;             /* All files as SimLinkedFile, including removed files. */
  /* Number of completed steps in rebuilding the model. Each name is first changed, and then each
   * name is read. A failure resets the count to 0. */
  guint learning;
  guint power_losses;
  /* Sizes (gsize) of all values written so far. Element i belongs to the value with the number
   * SIM_LINKED_VALUE_BASE + i. */
  GArray *values;
  GPtrArray *orphans; /* Unlinked files that were kept open, as SimOrphan. */
};

typedef enum { MAKE, WRITE, LINK, UNLINK, RENAME, WHITEOUT, EXCHANGE, READ } SimLinkedKind;

typedef struct {
  Sim *sim;
  SimLinkedKind kind;
  /* Indexes of the two names and of the value. In a request that rebuilds the model, `value` is
   * the step number. */
  guint a, b, value;
  gboolean learns; /* TRUE if the request only serves to rebuild the model. */
  char *keep;
} SimLinkedAsk;

/* Returns the i-th name, newly allocated. Some names sort before the keys of hard-linked files
 * and some after them. */
char *sim_linked_name(guint i);
/* Returns TRUE if `key` is the key of a hard-linked file's shared record. */
gboolean sim_linked_is_own_key(const char *key);
/* Marks the model as out of date, so that the client rebuilds it. */
void sim_linked_forget(SimLinked *linked);
/* Marks the model as out of date if a power failure has occurred since the last call. */
void sim_linked_note_power_loss(Sim *sim);
/* Returns the number of names that the file has in the model. */
guint sim_linked_count(const SimLinked *linked, guint file);
SimLinkedFile *sim_linked_file_at(const SimLinked *linked, guint name);
/* Returns the status that the operation must have according to the model. */
QfsStatus sim_linked_expected(const SimLinked *linked, const SimLinkedAsk *ask);
/* Applies a successful operation to the model. */
void sim_linked_apply(SimLinked *linked, const SimLinkedAsk *ask);
/* Checks the record that a GET of the i-th name returned against the model. */
void sim_linked_check_record(Sim *sim, guint i, const QfsRecord *record);
/* Updates the model with the file that a GET of the i-th name returned. Returns FALSE if
 * `record` is NULL, which means that the name does not exist. */
gboolean sim_linked_exists_now(SimLinked *linked, guint i, const QfsRecord *record);
/* Determines which value the i-th name has and stores it in the model. */
void sim_linked_identify(Sim *sim, guint i, const QfsRecord *record);
/* Checks the link counts of `records`, which has one record or NULL for each name. */
void sim_linked_check_counts(Sim *sim, const QfsRecord *const *records);
