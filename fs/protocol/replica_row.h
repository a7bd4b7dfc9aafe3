/* replica_row.h - what one node holds for a key. The reply to QFS_VERB_REPLICAS is an array of these rows. */
#pragma once

#include <glib.h>

typedef enum {
  QFS_HOLDS_RECORD, /* This includes a tombstone. */
  QFS_HOLDS_NONE,
  QFS_HOLDS_DOWN,   /* The node's replica is not open. */
  QFS_HOLDS_FAILED, /* It cannot be read. */
} QfsHolding;

typedef struct {
  guint32 node;
  guint32 holding;   /* A QfsHolding. */
  guint32 stands_in; /* TRUE if the node has a record, although it is none of the key's replicas. */
  guint32 kind;      /* The QfsKind of a record, which also has the timestamp. */
  guint64 timestamp;
} QfsReplicaRow;
