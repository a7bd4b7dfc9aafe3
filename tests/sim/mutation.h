/* mutation.h - the switch for the deliberate bugs in tests/sim/mutations.
 *
 * mutate.py includes this header in its copies of the store's source files, from which the program
 * sim-mutated is built. The program sim runs the store's own source, and has no mutations.
 *
 * Threading: the variables are set before a run starts, and are constant afterwards.
 */
#pragma once

#include <string.h>

/* The names of all mutations in this program, followed by NULL. */
extern const char *const sim_mutation_names[];
/* The name that was given with --break, or NULL. */
extern const char *sim_mutation;

/* Is true if the mutation with this name is enabled. */
#define MUTATION(name) (sim_mutation != NULL && strcmp(sim_mutation, #name) == 0)
