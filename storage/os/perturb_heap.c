/* perturb_heap.c - lets the tests detect uses of uninitialised or freed memory.
 *
 * If QUORUMFS_PERTURB_HEAP is set, malloc and free fill their blocks with a pattern. Unlike glibc's
 * MALLOC_PERTURB_, this variable does not slow the compilers and other tools that a test runs. */
#include <malloc.h>
#include <stdlib.h>

#define PATTERN 165

/* Runs before main in every program that links the storage library. */
__attribute__((constructor)) void qfs_perturb_heap(void);

void qfs_perturb_heap(void) {
  if (getenv("QUORUMFS_PERTURB_HEAP") != NULL)
    mallopt(M_PERTURB, PATTERN);
}
