/* ways.c - the ways to write, and what readers are promised beside each of them.
 *
 *   w  whole: all of one version, from the first byte to the last, and ending where that ends
 *   e  the same, or empty between an open with O_TRUNC and the first write
 *   p  each page of 4 KiB is of one version
 *   b  each byte is of one; the end is between the ends of these versions
 *
 * Why not more:
 *   - `>` takes the pages away from who has the file open already, and from mappings, as on ext4.
 *     Who opens it beside a `>` reads a whole value.
 *   - The kernel copies into the pages of O_RDWR and of mappings while others copy out of them, as
 *     on ext4.
 *   - An open with O_TRUNC waits for who is reading, and a reader of a new file for its first
 *     write, but for nobody who stands still for 100 ms: such a reader gets `b`, and such a
 *     writer's new file is seen empty.
 *   - What is written by several requests (aio, copy) grows in steps, which stat(2) tells.
 *   - A new file is published with its first write; an open with O_RDWR needs one that is there,
 *     and may find it empty.
 */
#include "crossing.h"

#include <fcntl.h>

/* Columns: ways_to_read in readers.c, which says what they are.
 *
 *                                                       open
 *                                                       | direct
 *                                                       | | stat-read
 *                                                       | | | kept
 *                                                       | | | | kept-rdwr
 *                                                       | | | | | kept-direct
 *                                                       | | | | | | kept-again
 *                                                       | | | | | | | tail
 *                                                       | | | | | | | | sendfile
 *                                                       | | | | | | | | | map-shared
 *                                                       | | | | | | | | | | map-private
 *                                                       | | | | | | | | | | | map-kept */
const WayToWrite ways_to_write[] = {
    /* `>` and one write(2) */
    {"replace", change_by_replacing, O_WRONLY, "w w w b b w b b b b b b"},
    {"replace-rdwr", change_by_replacing, O_RDWR, "b b b b b b b b b b b b"},
    /* `>` and several */
    {"pieces", change_by_pieces, O_WRONLY, "w w w b b w b b b b b b"},
    {"append", change_by_append, O_WRONLY | O_APPEND, "w w w w w w w w w w w w"}, /* `>>` */
    {"append-rdwr", change_by_append, O_RDWR | O_APPEND, "b b b b b b b b b b b b"},
    {"wronly", change_in_place, O_WRONLY, "p p p p p p p b p b b b"},
    {"wronly-sync", change_in_place, O_WRONLY | O_SYNC, "p p p p p p p b p b b b"},
    {"rdwr", change_in_place, O_RDWR, "b b b b b b b b b b b b"},
    {"rdwr-dsync", change_in_place, O_RDWR | O_DSYNC, "b b b b b b b b b b b b"},
    {"direct", change_in_place, O_WRONLY | O_DIRECT, "p p p p p p p b p b b b"},
    {"direct-rdwr", change_in_place, O_RDWR | O_DIRECT, "p p p p p p p b p b b b"},
    /* io_submit(2) */
    {"aio", change_by_aio, O_WRONLY | O_DIRECT, "p p b p p p p b p b b b"},
    {"aio-rdwr", change_by_aio, O_RDWR | O_DIRECT, "p p b p p p p b p b b b"},
    /* and msync(2) */
    {"mapping", change_by_mapping, O_RDWR, "b b b b b b b b b b b b"},
    /* copy_file_range(2) */
    {"copy", change_by_copy, O_WRONLY, "p p b p p p p b p b b b"},
    /* holes, growth, filling */
    {"fallocate", change_by_fallocate, O_WRONLY, "b b b b b b b b b b b b"},
    /* to less, to more, filling */
    {"truncate", change_by_truncate, O_WRONLY, "b b b b b b b b b b b b"},
    /* and made anew */
    {"unlink", change_by_unlinking, O_WRONLY, "w w w w e w w w e e e e"},
    {"rename", change_by_renaming, O_WRONLY, "w w w w w w w w w w w w"}, /* over it */
    /* quorumfs put */
    {"put", change_by_put, 0, "w w w w w w w w w w w w"},
    /* what each of them promises */
    {"any", change_by_any, 0, "w w w w w w w w w w w w"},
};
const guint n_ways_to_write = G_N_ELEMENTS(ways_to_write);

gboolean is_possible(const Crossing *crossing, guint way) {
  return (ways_to_write[way].change != change_by_put || crossing->quorumfs != NULL) &&
         ((ways_to_write[way].flags & O_DIRECT) == 0 || crossing->has_direct);
}
