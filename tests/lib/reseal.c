/* reseal.c - gives every page of a replica's database a valid checksum.
 *
 *   reseal replica.db
 *
 * A test runs this after it has edited a database, so that the edit looks like data that quorumfs
 * wrote and not like a corrupt page. No process may have the database open.
 */
#include "reseal.h"

#include <stdio.h>

int main(int argc, char **argv) {
  if (argc != 2) {
    fputs("usage: reseal replica.db\n", stderr);
    return 2;
  }
  if (reseal(argv[1]))
    return 0;
  perror(argv[1]);
  return 1;
}
