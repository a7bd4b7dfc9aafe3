/* damage.c - chooses faults and applies them; see damage.h. */
#include "tests/corruption/damage.h"

#include "tests/corruption/content.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* After this many unsuitable choices for a node, its fault need not resemble the first one. */
#define SIMILAR_TRIES 20
#define TRIES_MAX 10000

const char *const fault_names[FAULTS] = {"flip", "zero", "swap", "foreign", "lost"};

/* The change of one part. */
typedef struct {
  const Part *part;
  gsize offset;
  GBytes *bytes;
} Edit;

typedef struct {
  const DamageTarget *target;
  GRand *rand;
  GArray *parts[QFS_NODES_MAX + 1];
  /* Maps each owner (survey.h) to the set of nodes on which its data is intact. */
  GHashTable *intact;
  guint damaged_logs;
} Plan;

char *node_dir(const char *store, guint node) {
  return g_strdup_printf("%s/node-%u", store, node);
}

static int open_file(const char *store, guint node, const char *file, int flags) {
  g_autofree char *dir = node_dir(store, node), *path = g_build_filename(dir, file, NULL);
  return open(path, flags);
}

GBytes *read_range(const char *store, guint node, const char *file, gsize offset, gsize len) {
  guint8 *bytes = g_malloc0(len);
  const int fd = open_file(store, node, file, O_RDONLY);
  if (fd >= 0) {
    g_assert_cmpint(pread(fd, bytes, len, (off_t)offset), >=, 0);
    close(fd);
  }
  return g_bytes_new_take(bytes, len);
}

/* Overwrites a range of a file, but does not extend the file. */
static void apply(const char *store, guint node, const Edit *edit) {
  const int fd = open_file(store, node, edit->part->file, O_WRONLY);
  struct stat st;
  g_assert_no_errno(fstat(fd, &st));
  const gsize len = MIN(g_bytes_get_size(edit->bytes), (gsize)st.st_size - edit->offset);
  g_assert_no_errno((int)pwrite(fd, g_bytes_get_data(edit->bytes, NULL), len, (off_t)edit->offset));
  g_assert_no_errno(futimens(fd, (struct timespec[]){st.st_atim, st.st_mtim}));
  close(fd);
}

/* ---- choosing ---- */

static guint below(Plan *plan, gsize limit) {
  return (guint)g_rand_int_range(plan->rand, 0, (gint32)limit);
}

/* Returns a part of the given kind, or NULL if there is none. Each B-tree is equally likely, however
 * many pages it has, in half of the choices. */
static const Part *choose_part(Plan *plan, guint node, PartKind kind) {
  const gboolean by_tree = g_rand_boolean(plan->rand);
  const guint32 salt = g_rand_int(plan->rand);
  const Part *best = NULL;
  guint64 best_rank = 0;
  for (guint i = 0; i < plan->parts[node]->len; i++) {
    const Part *part = &g_array_index(plan->parts[node], Part, i);
    /* While a node is open, the WAL index is shared memory that is never read from the disk. */
    if (part->kind != kind || (plan->target->is_open && g_str_has_suffix(part->file, "-shm")))
      continue;
    const guint32 tree[] = {salt, by_tree ? part->tree : 0}, place[] = {salt, i};
    const guint64 rank =
        qfs_digest(tree, sizeof tree) << 32 | qfs_digest(place, sizeof place) >> 32;
    if (best == NULL || rank > best_rank) {
      best = part;
      best_rank = rank;
    }
  }
  return best;
}

/* Returns the offset of a byte of the part. The first and last bytes have most of the structure, so
 * they are preferred. */
static gsize choose_byte(Plan *plan, const Part *part) {
  const guint where = below(plan, 8);
  return part->offset + (where < 2   ? below(plan, MIN(part->len, where == 0 ? 12 : 128))
                         : where < 3 ? part->len - 1 - below(plan, MIN(part->len, 32))
                                     : below(plan, part->len));
}

/* Two versions of a leaf without cells differ only in unused bytes. */
static gboolean is_empty_leaf(const Part *part, GBytes *page) {
  const guint8 *header = g_bytes_get_data(page, NULL);
  return (part->kind == PART_TABLE_LEAF || part->kind == PART_INDEX_LEAF) && header[0] != 0 &&
         header[3] == 0 && header[4] == 0;
}

/* Describes the fault in `edits`. Returns their number, or 0 if the fault would change nothing. */
static guint plan_edits(Plan *plan, guint node, const Part *part, Fault fault, Edit *edits) {
  const DamageTarget *target = plan->target;
  const gsize len = MAX(part->len, PAGE_BYTES), byte = choose_byte(plan, part);
  const Part *other = &g_array_index(plan->parts[node], Part, below(plan, plan->parts[node]->len));
  edits[0] = (Edit){part, part->offset, NULL};
  switch (fault) {
  case FAULT_FLIP: {
    g_autoptr(GBytes) old = read_range(target->store, node, part->file, byte, 1);
    const guint8 flipped = *(const guint8 *)g_bytes_get_data(old, NULL) ^ 1 << below(plan, 8);
    edits[0] = (Edit){part, byte, g_bytes_new(&flipped, 1)};
    break;
  }
  case FAULT_ZERO:
    edits[0].offset = byte - byte % SECTOR_BYTES;
    edits[0].bytes = g_bytes_new_take(g_malloc0(SECTOR_BYTES), SECTOR_BYTES);
    break;
  case FAULT_SWAP:
    if (other->file != part->file)
      return 0;
    edits[0].bytes = read_range(target->store, node, part->file, other->offset, len);
    edits[1] = (Edit){other, other->offset,
                      read_range(target->store, node, part->file, part->offset, len)};
    break;
  case FAULT_FOREIGN:
    edits[0].bytes =
        read_range(target->store, (node + below(plan, target->nodes - 1)) % target->nodes + 1,
                   part->file, part->offset, len);
    break;
  default:
    edits[0].bytes = read_range(target->earlier_store, node, part->file, part->offset, len);
  }
  g_autoptr(GBytes) old = read_range(target->store, node, part->file, edits[0].offset,
                                     g_bytes_get_size(edits[0].bytes));
  if (fault == FAULT_LOST_WRITE && is_empty_leaf(part, old) && is_empty_leaf(part, edits[0].bytes))
    return 0;
  return g_bytes_equal(old, edits[0].bytes) ? 0 : fault == FAULT_SWAP ? 2 : 1;
}

/* ---- leaving one intact copy ---- */

static gboolean is_log(const Part *part) {
  return part->kind >= PART_WAL_HEADER && part->kind <= PART_REDO_LOG;
}

typedef enum { COPIES_ADD, COPIES_CHECK, COPIES_REMOVE } CopiesAction;

/* Visits the node's copies of the data in `part`, or all of its copies if `part` is NULL. Returns
 * FALSE if one of them is the last intact copy. */
static gboolean visit_copies(Plan *plan, guint node, const Part *part, CopiesAction action) {
  gboolean has_others = TRUE;
  for (guint i = 0; part == NULL && i < plan->parts[node]->len; i++)
    has_others &= visit_copies(plan, node, &g_array_index(plan->parts[node], Part, i), action);
  for (guint i = 0; part != NULL && i < part->owners->len; i++) {
    guint64 *owner = &g_array_index(part->owners, guint64, i);
    const guint others = GPOINTER_TO_UINT(g_hash_table_lookup(plan->intact, owner)) & ~(1u << node);
    has_others &= others != 0;
    if (action != COPIES_CHECK)
      g_hash_table_insert(plan->intact, owner,
                          GUINT_TO_POINTER(others | (action == COPIES_ADD ? 1u << node : 0)));
  }
  return has_others;
}

/* Accounts for the edits and returns TRUE, unless they would destroy the last copy of some data. */
static gboolean reserve(Plan *plan, guint node, const Edit *edits, guint n) {
  const gboolean in_log = is_log(edits[0].part);
  if (in_log && plan->damaged_logs + 1 == plan->target->replicas)
    return FALSE;
  for (guint i = 0; i < n; i++)
    if (!visit_copies(plan, node, in_log ? NULL : edits[i].part, COPIES_CHECK))
      return FALSE;
  for (guint i = 0; i < n; i++)
    visit_copies(plan, node, in_log ? NULL : edits[i].part, COPIES_REMOVE);
  plan->damaged_logs += in_log;
  return TRUE;
}

/* Chooses the fault of one node, which resembles `first` if that is not NULL and if possible.
 * Returns the number of edits. */
static guint choose_fault(Plan *plan, guint node, const Damage *first, Fault *out_fault,
                          Edit *edits) {
  const gboolean on_all_nodes = plan->target->on_all_nodes;
  PartKind kind = PART_KINDS;
  for (guint tries = 0; tries < TRIES_MAX; tries++) {
    if (tries % SIMILAR_TRIES == 0) {
      const gboolean is_similar = first != NULL && tries == 0;
      *out_fault = is_similar ? first->fault : below(plan, FAULTS);
      /* The leaves of tables and indexes are the most numerous and most varied pages. */
      const guint draw = below(plan, PART_KINDS + 5);
      kind = is_similar              ? first->part.kind
             : draw < PART_KINDS     ? draw
             : draw < PART_KINDS + 3 ? PART_TABLE_LEAF
                                     : PART_INDEX_LEAF;
    }
    const Part *part = choose_part(plan, node, kind);
    const guint n = part != NULL ? plan_edits(plan, node, part, *out_fault, edits) : 0;
    if (n > 0 && (!on_all_nodes || reserve(plan, node, edits, n)))
      return n;
  }
  fail("the test finds no suitable fault for node %u", node);
}

Damage damage_store(const DamageTarget *target, GRand *rand) {
  g_autoptr(GHashTable) intact = g_hash_table_new(g_int64_hash, g_int64_equal);
  Plan plan = {.target = target, .rand = rand, .intact = intact};
  Damage damage = {.node = below(&plan, target->nodes) + 1};
  const guint n_nodes = target->on_all_nodes ? target->nodes : 1;
  const gboolean are_similar = g_rand_boolean(rand);
  GByteArray *replaced = g_byte_array_new();
  Edit edits[QFS_NODES_MAX][2] = {0};
  for (guint i = 0; i < n_nodes; i++) {
    const guint node = (damage.node - 1 + i) % target->nodes + 1;
    g_autofree char *dir = node_dir(target->store, node);
    plan.parts[node] = survey_node(dir);
    visit_copies(&plan, node, NULL, COPIES_ADD);
  }
  for (guint i = 0; i < n_nodes; i++) {
    const guint node = (damage.node - 1 + i) % target->nodes + 1;
    Fault fault = FAULTS;
    if (choose_fault(&plan, node, i > 0 && are_similar ? &damage : NULL, &fault, edits[i]) == 1)
      edits[i][1].part = NULL;
    if (i == 0)
      damage = (Damage){fault, node, *edits[0][0].part, edits[0][0].bytes, NULL};
    for (const Edit *edit = edits[i]; edit < edits[i] + 2 && edit->part != NULL; edit++) {
      const Part *part = edit->part;
      g_autoptr(GBytes) old = read_range(target->store, node, part->file, part->offset, part->len);
      g_byte_array_append(replaced, g_bytes_get_data(old, NULL), (guint)part->len);
      g_printerr("fault: %s, node %u, %s, %s, tree %u, page %zu, byte %zu\n", fault_names[fault],
                 node, part->file, part_names[part->kind], part->tree,
                 edit->offset / PAGE_BYTES + 1, edit->offset % PAGE_BYTES);
    }
  }
  for (guint i = 0; i < n_nodes; i++)
    for (const Edit *edit = edits[i]; edit < edits[i] + 2 && edit->part != NULL; edit++)
      apply(target->store, (damage.node - 1 + i) % target->nodes + 1, edit);
  damage.replaced = g_byte_array_free_to_bytes(replaced);
  return damage;
}
