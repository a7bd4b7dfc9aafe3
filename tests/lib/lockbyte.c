/* lockbyte.c - an LD_PRELOAD library that moves SQLite's lock-byte page, which is never written, from
 * 1 GiB to 1 MiB. A small database then looks like a large one. */
#include <sqlite3.h>

__attribute__((constructor)) static void move_lock_byte(void) {
  sqlite3_test_control(SQLITE_TESTCTRL_PENDING_BYTE, 1 << 20);
}
