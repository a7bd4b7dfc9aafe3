/* switch.c - enables the mutation that the environment variable MUTATION names. */
#include "tests/sim/mutation.h"

#include <stdlib.h>

const char *sim_mutation;

__attribute__((constructor)) static void enable_mutation(void) {
  sim_mutation = getenv("MUTATION");
}
