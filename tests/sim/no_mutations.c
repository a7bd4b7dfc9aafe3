/* no_mutations.c - the empty list of mutations, for the simulator that runs the store's own source. */
#include "mutation.h"

const char *const sim_mutation_names[] = {NULL};
