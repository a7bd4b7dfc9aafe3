/* broken.h - named mutations, which verify that the tests detect a violated rule.
 *
 * Code that enforces a rule uses BROKEN(name) to decide whether to violate that rule on purpose.
 * In the product the macro is 0 and the compiler removes the branch. The simulator's build
 * compares the name with qfs_broken_rule, which `sim --break NAME` sets before anything starts
 * and which is constant afterwards. Each name has a line in tests/sim/mutations.txt.
 *
 * So that the real condition stays readable, a statement has at most one mutation, as its last operand
 * or in an `if` of its own, and never inside a ?: expression. tests/lint.sh checks this.
 */
#pragma once

#ifdef QFS_BREAKABLE
#include <string.h>
/* Name of the bug that the simulator injects on purpose, or NULL if none. */
extern const char *qfs_broken_rule;
#define BROKEN(name) (qfs_broken_rule != NULL && strcmp(qfs_broken_rule, #name) == 0)
#else
#define BROKEN(name) 0
#endif
