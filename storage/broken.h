/* broken.h - rules that can be broken by name, to see that the tests notice.
 *
 * Where the code keeps to a rule, BROKEN(name) says whether it is to break it. In the product that
 * is 0, and the compiler drops it. The simulator's own build asks qfs_broken_rule, which `sim
 * --break NAME` sets before anything starts. Each name has a line in tests/sim/mutations.txt.
 */
#pragma once

#ifdef QFS_BREAKABLE
#include <string.h>
extern const char *qfs_broken_rule; /* NULL: none */
#define BROKEN(name) (qfs_broken_rule != NULL && strcmp(qfs_broken_rule, #name) == 0)
#else
#define BROKEN(name) 0
#endif
