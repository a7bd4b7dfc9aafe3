/* survey.h - finds the parts of a node's files that the corruption test can damage.
 *
 * The survey decodes SQLite's format itself (sqlite.org/fileformat2.html), so that it shares no
 * mistake with the code under test. It knows no names of tables. It expects intact files.
 */
#pragma once

#include <glib.h>

#define PAGE_BYTES 4096

typedef enum {
  PART_SCHEMA, /* The database header, and the pages of the schema table. */
  PART_POINTER_MAP,
  PART_TABLE_INTERIOR,
  PART_TABLE_LEAF,
  PART_INDEX_INTERIOR,
  PART_INDEX_LEAF,
  PART_FREE_TRUNK,
  PART_OVERFLOW,
  PART_FREE_LEAF,
  PART_WAL_HEADER,
  PART_WAL_FRAME,
  PART_REDO_LOG,
  PART_CHUNK_FILE,
  PART_OTHER_FILE,
  PART_KINDS
} PartKind;
extern const char *const part_names[PART_KINDS];

/* A page, a frame, or up to PAGE_BYTES of a file that has neither. */
typedef struct {
  PartKind kind;
  guint32 tree;     /* The root page of the B-tree that the page belongs to, or 0. */
  const char *file; /* The file's name, as an interned string. */
  gsize offset, len;
  /* Identifies the records and large values (guint64) that have data in this part, by the same
   * numbers on every node. An index entry is not data. */
  GArray *owners;
} Part;

/* Returns the parts (Part) of the node in `dir`. A page of the database is left out if the WAL has
 * a newer version of it. */
GArray *survey_node(const char *dir);
