/* files.h - what requests on names and values mean, for every engine: rules over kv.h.
 *
 * The rules keep these invariants, whichever hosts run them at the same time:
 *  F1. Every name is in a directory that exists, and every directory is below the root.
 *  F2. No two files have one number.
 *  F3. A file with several names counts them, and goes with the last one.
 *  F4. A deleted key stays deleted for a write with an older timestamp, also when its directory was
 *      removed, moved away or replaced since. Not so where a directory further up was replaced, and
 *      the present directory of the key was moved there, alone or inside another one.
 *
 * Threading: pure functions.
 */
#pragma once

#include "cluster/kv.h"

G_BEGIN_DECLS

/* Runs the rule of txn->request: a GET, WRITE (not STAGE), CREATE, SETATTR, REMOVE, RENAME or LINK.
 * The decision is in `txn`, unless the engine left a question unanswered. */
void qfs_files_decide(QfsTxn *txn);

G_END_DECLS
