/* test_patches.c - tests the limit on the patches that a mount tracks (PT2 in fs/open_files/patches.h).
 * The tests take the place of the engine, so nothing is stored. */
#include "fs/open_files/patches.h"

#include "fs/fuse/fs_private.h"

#define GIB (1u << 30)

typedef struct {
  QfsFs fs;
  QfsInode inode, other;
  QfsPatches *patches;
} Fixture;

static void set_up(Fixture *f, gconstpointer data) {
  f->fs.has_ample_space = TRUE;
  f->fs.closing = TRUE; /* No timer starts a compaction. */
  f->inode.refs = f->other.refs = 1;
  f->patches = qfs_patches_new(&f->fs);
}

static void tear_down(Fixture *f, gconstpointer data) {
  qfs_patches_free(f->patches);
  g_assert_cmpuint(f->inode.refs, ==, 1);
}

static QfsRequest *write_new(guint64 offset, gsize len) {
  static const guint8 zeros[QFS_CHUNK_SIZE];
  QfsRequest *write = qfs_request_new(QFS_REQUEST_WRITE, "file", NULL, NULL);
  write->write.offset = offset;
  write->write.data = g_bytes_new_static(zeros, len);
  write->record = qfs_record_new_in("", "file");
  write->record->tail_offset = G_MAXINT64;
  return write;
}

/* Writes a patch and returns TRUE if that is allowed. A chunk that is not tracked has `stored` patches. */
static gboolean try_patch(Fixture *f, QfsInode *inode, guint64 offset, gsize len, guint8 stored) {
  QfsRequest *write = write_new(offset, len);
  qfs_patches_allow_locked(f->patches, inode, write);
  const gboolean is_allowed = (write->flags.write & QFS_WRITE_PATCH) != 0;
  if (is_allowed) {
    guint8 *counts = write->write.patches;
    for (guint i = 0; i < G_N_ELEMENTS(write->write.patches); i++)
      counts[i] = (counts[i] == QFS_PATCHES_UNKNOWN ? stored : counts[i]) + 1;
    write->write.is_patched = TRUE;
    qfs_patches_written_locked(f->patches, inode, write);
  }
  qfs_request_free(write);
  return is_allowed;
}

/* Writes `per_chunk` patches to every second chunk until one is refused, and returns their number. */
static guint fill(Fixture *f, QfsInode *inode, guint offset, gsize len, guint per_chunk,
                  guint8 stored) {
  guint n = 0;
  while (try_patch(f, inode, (guint64)(n / per_chunk) * 2 * QFS_CHUNK_SIZE + offset, len, stored))
    g_assert_cmpuint(++n, <=, GIB / 4096);
  return n;
}

static void test_largest_patches_reach_the_limit(Fixture *f, gconstpointer data) {
  g_assert_cmpuint(fill(f, &f->inode, 0, 32768, QFS_PATCHES_MAX, 0), ==, GIB / 32768);
  g_assert_false(try_patch(f, &f->other, 0, 1, 0));
}

static void test_tiny_patches_count_as_a_slot(Fixture *f, gconstpointer data) {
  g_assert_cmpuint(fill(f, &f->inode, 0, 1, 4, 0), ==, GIB / 4096);
}

static void test_write_across_two_chunks_counts_both_parts(Fixture *f, gconstpointer data) {
  g_assert_cmpuint(fill(f, &f->inode, QFS_CHUNK_SIZE - 1, 1 + 3 * 4096, 2, 0), ==,
                   GIB / (4 * 4096));
}

static void test_untracked_patches_count_as_the_largest(Fixture *f, gconstpointer data) {
  /* Each chunk has one earlier patch, and gets eight small ones. */
  g_assert_cmpuint(fill(f, &f->inode, 0, 4096, 8, 1), ==, GIB / (32768 + 8 * 4096) * 8);
}

static void write_whole_chunk(Fixture *f, QfsWriteFlags flags) {
  QfsRequest *write = write_new(0, QFS_CHUNK_SIZE);
  write->flags.write = flags;
  qfs_patches_written_locked(f->patches, &f->inode, write);
  qfs_request_free(write);
}

static void test_replaced_patches_no_longer_count(Fixture *f, gconstpointer data) {
  g_assert_cmpuint(fill(f, &f->inode, 0, 16384, 4, 0), ==, GIB / 16384);
  write_whole_chunk(f, 0);
  g_assert_cmpuint(fill(f, &f->other, 0, 4096, 1, 0), ==, 16);
  write_whole_chunk(f, QFS_WRITE_REPLACE);
  g_assert_cmpuint(fill(f, &f->inode, 0, 16384, 4, 0), ==, GIB / 16384 - 4);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
#define ADD(name, function) g_test_add("/patches/" name, Fixture, NULL, set_up, function, tear_down)
  ADD("largest-patches-reach-the-limit", test_largest_patches_reach_the_limit);
  ADD("tiny-patches-count-as-a-slot", test_tiny_patches_count_as_a_slot);
  ADD("write-across-two-chunks-counts-both-parts", test_write_across_two_chunks_counts_both_parts);
  ADD("untracked-patches-count-as-the-largest", test_untracked_patches_count_as_the_largest);
  ADD("replaced-patches-no-longer-count", test_replaced_patches_no_longer_count);
  return g_test_run();
}
