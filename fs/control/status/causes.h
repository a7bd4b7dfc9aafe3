/* causes.h - what `status` says about each cause of a node's failure.
 *
 * These are pure functions, which any thread may call. A new kind of cause does not compile until it
 * has both a text and a remedy.
 */
#pragma once

#include "storage/os/replica_error.h"

/* Returns a static clause about the node, such as "its disk is full". It names no file. */
const char *control_cause_text(QfsCauseKind kind);
/* Returns, newly allocated, what the operator should do about the directory `dir`. */
char *control_cause_remedy(QfsCauseKind kind, const char *dir);
