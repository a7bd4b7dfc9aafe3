/* ways.c - the table of the ways to write, with the guarantee that each gives to each kind of
 * concurrent reader.
 *
 *   w  The read returns one whole version, from its first byte to its end.
 *   e  Like w, but the file may be empty between an open with O_TRUNC and the first write.
 *   p  Each 4 KiB page comes from one version.
 *   b  Each byte comes from some version, and the end lies between the ends of those versions.
 *
 * The guarantees are not stronger for these reasons:
 * - As on ext4, `>` removes the cached pages of existing descriptors and mappings. A reader that
 *   opens the file during a `>` does read a whole value.
 * - As on ext4, the kernel copies writes through O_RDWR descriptors and mappings into cached
 *   pages while readers copy from those pages.
 * - An open with O_TRUNC waits for readers, and a reader waits for such a writer. Neither waits
 *   for longer than overwrite_wait. A paused reader gets only
 *   `b`, and the file of a paused writer appears empty or partly written.
 * - A write that consists of several requests (aio, copy) grows the file in steps, and stat(2)
 *   reports the intermediate sizes.
 * - A new file is stored before its first write. An open with O_RDWR may therefore find it
 *   empty.
 */
#include "crossing.h"

#include <fcntl.h>

/* Each column of guarantee letters belongs to one entry of ways_to_read in readers.c.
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
 *                                                       | | | | | | | | | | | map-kept
 */
const WayToWrite ways_to_write[] = {
    /* Opens with O_TRUNC, like the shell's `>`, and calls write(2) once. */
    {"replace", change_by_replacing, O_WRONLY, "w w w b b w b b b b b b"},
    {"replace-rdwr", change_by_replacing, O_RDWR, "b b b b b b b b b b b b"},
    /* Opens with O_TRUNC and calls write(2) several times. */
    {"pieces", change_by_pieces, O_WRONLY, "w w w b b w b b b b b b"},
    /* Appends like the shell's `>>`. */
    {"append", change_by_append, O_WRONLY | O_APPEND, "w w w w w w w w w w w w"},
    {"append-rdwr", change_by_append, O_RDWR | O_APPEND, "b b b b b b b b b b b b"},
    {"wronly", change_in_place, O_WRONLY, "p p p p p p p b p b b b"},
    {"wronly-sync", change_in_place, O_WRONLY | O_SYNC, "p p p p p p p b p b b b"},
    {"rdwr", change_in_place, O_RDWR, "b b b b b b b b b b b b"},
    {"rdwr-dsync", change_in_place, O_RDWR | O_DSYNC, "b b b b b b b b b b b b"},
    {"direct", change_in_place, O_WRONLY | O_DIRECT, "p p p p p p p b p b b b"},
    {"direct-rdwr", change_in_place, O_RDWR | O_DIRECT, "p p p p p p p b p b b b"},
    /* Writes asynchronously with io_submit(2). */
    {"aio", change_by_aio, O_WRONLY | O_DIRECT, "p p b p p p p b p b b b"},
    {"aio-rdwr", change_by_aio, O_RDWR | O_DIRECT, "p p b p p p p b p b b b"},
    /* Writes through a shared mapping and calls msync(2). */
    {"mapping", change_by_mapping, O_RDWR, "b b b b b b b b b b b b"},
    /* Writes with copy_file_range(2). */
    {"copy", change_by_copy, O_WRONLY, "p p b p p p p b p b b b"},
    /* Punches holes or extends the file with fallocate(2), mixed with ordinary writes. */
    {"fallocate", change_by_fallocate, O_WRONLY, "b b b b b b b b b b b b"},
    /* Shrinks or extends the file with truncate(2), mixed with ordinary writes. */
    {"truncate", change_by_truncate, O_WRONLY, "b b b b b b b b b b b b"},
    /* Unlinks the file and creates it again. */
    {"unlink", change_by_unlinking, O_WRONLY, "w w w w e w w w e e e e"},
    /* Renames a new file over the file under test. */
    {"rename", change_by_renaming, O_WRONLY, "w w w w w w w w w w w w"},
    /* Replaces the file with `quorumfs put`. */
    {"put", change_by_put, 0, "w w w w w w w w w w w w"},
    /* Picks a random way for each change, and the guarantee of that way applies. */
    {"any", change_by_any, 0, "w w w w w w w w w w w w"},
};
const guint n_ways_to_write = G_N_ELEMENTS(ways_to_write);

gboolean is_possible(const Crossing *crossing, guint way) {
  return (ways_to_write[way].change != change_by_put || crossing->quorumfs != NULL) &&
         ((ways_to_write[way].flags & O_DIRECT) == 0 || crossing->has_direct);
}
