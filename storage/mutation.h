/* mutation.h - named mutations, which verify that the tests detect a violated rule.
 *
 * Code that enforces a rule uses MUTATION(name) to decide whether to violate that rule on purpose.
 * In the product the macro is 0 and the compiler removes the branch. The simulator's build
 * compares the name with qfs_mutation, which `sim --break NAME` sets before anything starts
 * and which is constant afterwards. Each name has a line in tests/sim/mutations.txt.
 *
 * So that the real condition stays readable, a statement has at most one mutation, as the last
 * operand of && or ||, or in an `if` of its own. It never stands in for a value, and is never
 * inside a ?: expression. tests/lint.sh checks this.
 */
#pragma once

#ifdef QFS_MUTATIONS
#include <string.h>
/* Name of the bug that the simulator injects on purpose, or NULL if none. */
extern const char *qfs_mutation;
#define MUTATION(name) (qfs_mutation != NULL && strcmp(qfs_mutation, #name) == 0)
#else
#define MUTATION(name) 0
#endif
