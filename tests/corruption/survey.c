/* survey.c - classifies the pages of a node's files; see survey.h. */
#include "tests/corruption/survey.h"

#include "storage/record/record.h"

#include <string.h>

#define DATABASE "replica.db"
#define WAL_HEADER_BYTES 32
#define FRAME_HEADER_BYTES 24
#define FRAME_BYTES (FRAME_HEADER_BYTES + PAGE_BYTES)

enum { INDEX_INTERIOR = 2, TABLE_INTERIOR = 5, INDEX_LEAF = 10, TABLE_LEAF = 13 };

const char *const part_names[PART_KINDS] = {
    "header and schema", "pointer map", "table interior", "table leaf", "index interior",
    "index leaf",        "free trunk",  "overflow",       "free leaf",  "WAL header",
    "WAL frame",         "redo log",    "chunk file",     "other file"};

typedef struct {
  GArray *parts;
  const guint8 *database;
  gsize database_len;
  GHashTable *in_wal; /* Maps a page number to the page's newest committed version in the WAL. */
  guint usable;       /* Bytes of a page without the reserved space. */
} Survey;

static guint32 number_at(const guint8 *bytes, guint len) {
  guint32 number = 0;
  for (guint i = 0; i < len; i++)
    number = number << 8 | bytes[i];
  return number;
}

static guint64 take_varint(const guint8 **at) {
  guint64 value = 0;
  for (guint i = 0; i < 8; i++) {
    value = value << 7 | (**at & 0x7f);
    if (*(*at)++ < 0x80)
      return value;
  }
  return value << 8 | *(*at)++;
}

/* Adds a part and returns its list of owners. */
static GArray *add_part(Survey *s, PartKind kind, const char *file, gsize offset, gsize len) {
  const Part part = {kind,   0,   g_intern_string(file),
                     offset, len, g_array_new(FALSE, FALSE, sizeof(guint64))};
  g_array_append_val(s->parts, part);
  return part.owners;
}

static const guint8 *page_at(const Survey *s, guint32 number) {
  const guint8 *page = g_hash_table_lookup(s->in_wal, GUINT_TO_POINTER(number));
  g_assert(page != NULL || (number > 0 && (gsize)number * PAGE_BYTES <= s->database_len));
  return page != NULL ? page : s->database + (gsize)(number - 1) * PAGE_BYTES;
}

/* Returns the page's list of owners, or NULL if the page is in the WAL. */
static GArray *add_page(Survey *s, PartKind kind, guint32 tree, guint32 number) {
  if (g_hash_table_contains(s->in_wal, GUINT_TO_POINTER(number)))
    return NULL;
  GArray *owners = add_part(s, tree == 1 ? PART_SCHEMA : kind, DATABASE,
                            (gsize)(number - 1) * PAGE_BYTES, PAGE_BYTES);
  g_array_index(s->parts, Part, s->parts->len - 1).tree = tree;
  return owners;
}

static void add_owner(GArray *owners, guint64 owner) {
  owner &= G_MAXINT64;
  if (owners != NULL && owner != 0)
    g_array_append_val(owners, owner);
}

/* A record begins with its key in two texts, and a chunk's row with its placement hash. Returns 0
 * for any other row. */
static guint64 owner_of_row(const guint8 *payload) {
  const guint8 *at = payload, *body = payload + take_varint(&at);
  const guint64 first = take_varint(&at), second = take_varint(&at);
  if (first == 6)
    return (guint64)number_at(body, 4) << 32 | number_at(body + 4, 4);
  return first >= 13 && second >= 13 ? qfs_digest(body, (first - 12) / 2 + (second - 12) / 2) : 0;
}

static void add_cell(Survey *s, guint32 tree, const guint8 *cell, gboolean is_row, GArray *owners) {
  const guint64 len = take_varint(&cell);
  if (is_row)
    take_varint(&cell);
  const guint64 owner = is_row && tree != 1 ? owner_of_row(cell) : 0;
  const guint most = is_row ? s->usable - 35 : (s->usable - 12) * 64 / 255 - 23;
  const guint least = (s->usable - 12) * 32 / 255 - 23;
  add_owner(owners, owner);
  if (len <= most)
    return;
  const guint64 fitted = least + (len - least) % (s->usable - 4);
  for (guint32 next = number_at(cell + (fitted <= most ? fitted : least), 4); next != 0;
       next = number_at(page_at(s, next), 4))
    add_owner(add_page(s, PART_OVERFLOW, tree, next), owner);
}

static void add_tree(Survey *s, guint32 tree, guint32 number) {
  const guint8 *page = page_at(s, number), *header = page + (number == 1 ? 100 : 0);
  const guint8 type = header[0];
  const gboolean is_interior = type == INDEX_INTERIOR || type == TABLE_INTERIOR;
  GArray *owners = add_page(s,
                            type == TABLE_INTERIOR   ? PART_TABLE_INTERIOR
                            : type == TABLE_LEAF     ? PART_TABLE_LEAF
                            : type == INDEX_INTERIOR ? PART_INDEX_INTERIOR
                                                     : PART_INDEX_LEAF,
                            tree, number);
  for (gsize i = 0; i < number_at(header + 3, 2); i++) {
    const guint8 *cell = page + number_at(header + (is_interior ? 12 : 8) + 2 * i, 2);
    if (is_interior)
      add_tree(s, tree, number_at(cell, 4));
    if (type != TABLE_INTERIOR)
      add_cell(s, tree, cell + (is_interior ? 4 : 0), type == TABLE_LEAF, owners);
  }
  if (is_interior)
    add_tree(s, tree, number_at(header + 8, 4));
}

/* With auto-vacuum, the roots of all B-trees directly follow the first page of the pointer map. */
static void add_database(Survey *s) {
  const guint8 *header = page_at(s, 1);
  s->usable = PAGE_BYTES - header[20];
  add_tree(s, 1, 1);
  for (guint32 root = 3; root <= number_at(header + 52, 4); root++)
    add_tree(s, root, root);
  for (guint32 map = 2; map <= number_at(header + 28, 4); map += s->usable / 5 + 1)
    add_page(s, PART_POINTER_MAP, 0, map);
  for (guint32 trunk = number_at(header + 32, 4); trunk != 0;
       trunk = number_at(page_at(s, trunk), 4)) {
    add_page(s, PART_FREE_TRUNK, 0, trunk);
    for (gsize i = 0; i < number_at(page_at(s, trunk) + 4, 4); i++) {
      const guint32 leaf = number_at(page_at(s, trunk) + 8 + 4 * i, 4);
      if ((gsize)leaf * PAGE_BYTES <= s->database_len)
        add_page(s, PART_FREE_LEAF, 0, leaf);
    }
  }
}

static void add_wal(Survey *s, const char *name, const guint8 *wal, gsize len) {
  gsize uncommitted = WAL_HEADER_BYTES;
  if (len >= PAGE_BYTES)
    add_part(s, PART_WAL_HEADER, name, 0, WAL_HEADER_BYTES);
  for (gsize at = uncommitted; at + FRAME_BYTES <= len && memcmp(wal + at + 8, wal + 16, 8) == 0;
       at += FRAME_BYTES)
    for (; number_at(wal + at + 4, 4) != 0 && uncommitted <= at; uncommitted += FRAME_BYTES) {
      add_part(s, PART_WAL_FRAME, name, uncommitted, FRAME_BYTES);
      g_hash_table_insert(s->in_wal, GUINT_TO_POINTER(number_at(wal + uncommitted, 4)),
                          (gpointer)(wal + uncommitted + FRAME_HEADER_BYTES));
    }
}

/* Adds each block of the file that is not all zeros, without the zeros at its end. */
static void add_blocks(Survey *s, PartKind kind, const char *name, const guint8 *bytes, gsize len) {
  static const guint8 zeros[PAGE_BYTES];
  for (gsize at = 0; at < len; at += PAGE_BYTES) {
    gsize used = MIN(PAGE_BYTES, len - at);
    guint64 owner = 0;
    if (memcmp(bytes + at, zeros, used) == 0)
      continue;
    while (bytes[at + used - 1] == 0)
      used--;
    if (kind == PART_CHUNK_FILE)
      memcpy(&owner, bytes + at, MIN(used, sizeof owner));
    add_owner(add_part(s, kind, name, at, used), owner);
  }
}

static gint by_name(gconstpointer a, gconstpointer b) {
  return strcmp(*(char *const *)a, *(char *const *)b);
}

GArray *survey_node(const char *dir) {
  g_autoptr(GHashTable) in_wal = g_hash_table_new(NULL, NULL);
  g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
  g_autoptr(GPtrArray) contents = g_ptr_array_new_with_free_func(g_free);
  g_autoptr(GDir) entries = g_dir_open(dir, 0, NULL);
  Survey s = {.parts = g_array_new(FALSE, FALSE, sizeof(Part)), .in_wal = in_wal};
  for (const char *name; (name = g_dir_read_name(entries)) != NULL;)
    g_ptr_array_add(names, g_strdup(name));
  g_ptr_array_sort(names, by_name);
  for (guint i = 0; i < names->len; i++) {
    const char *name = names->pdata[i];
    g_autofree char *path = g_build_filename(dir, name, NULL);
    guint8 *bytes;
    gsize len;
    if (!g_file_get_contents(path, (char **)&bytes, &len, NULL))
      continue;
    g_ptr_array_add(contents, bytes);
    if (strcmp(name, DATABASE) == 0) {
      s.database = bytes;
      s.database_len = len;
    } else if (strcmp(name, DATABASE "-wal") == 0) {
      add_wal(&s, name, bytes, len);
    } else {
      add_blocks(&s,
                 strcmp(name, DATABASE "-redo") == 0   ? PART_REDO_LOG
                 : strcmp(name, DATABASE "-data") == 0 ? PART_CHUNK_FILE
                                                       : PART_OTHER_FILE,
                 name, bytes, len);
    }
  }
  add_database(&s);
  return s.parts;
}
