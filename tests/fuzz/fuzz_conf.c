/* fuzz_conf.c - fuzzes the parsers for store.conf and for the saved options of the last mount,
 * which may come from a foreign disk or a backup. An input that parses must survive being
 * written and read again. */
#include "cluster/embedded/runtime/store_conf.h"
#include "fs/daemon/options.h"
#include "fuzz.h"
#include "tests/unit/remove_tree.h"

#include <stdlib.h>

static char *dir;

static void remove_dir(void) {
  remove_tree(dir);
}

static void try_options(const char *text) {
  g_autoptr(QfsOptions) options = qfs_options_new(), again = qfs_options_new();
  if (!qfs_options_add(options, text, NULL) || !qfs_options_finish(options, NULL) ||
      !qfs_options_resolve_counts(options, NULL))
    return;
  g_autofree char *others = qfs_options_others(options),
                  *fuse = qfs_options_fuse_string(options, 255);
  g_assert_true(qfs_options_add(again, others, NULL) && qfs_options_finish(again, NULL));
  g_autofree char *others_again = qfs_options_others(again);
  g_assert_cmpstr(others_again, ==, others);
}

int LLVMFuzzerTestOneInput(const guint8 *data, gsize size) {
  if (dir == NULL) {
    dir = g_dir_make_tmp("qfs-fuzz-XXXXXX", NULL);
    atexit(remove_dir);
  }
  g_autofree char *path = g_build_filename(dir, "store.conf", NULL),
                  *text = g_strndup((const char *)data, size);
  try_options(text);
  QfsStoreConf conf = {0}, again = {0};
  gboolean found = FALSE;
  g_assert_true(g_file_set_contents_full(path, (const char *)data, (gssize)size,
                                         G_FILE_SET_CONTENTS_NONE, 0600, NULL));
  if (!qfs_store_conf_read(dir, &conf, &found, NULL) || !found)
    return 0;
  g_assert_cmpuint(conf.nodes, >=, 1);
  g_assert_cmpuint(conf.nodes, <=, QFS_NODES_MAX);
  g_assert_cmpuint(conf.replicas, >=, 1);
  g_assert_cmpuint(conf.replicas, <=, conf.nodes);
  g_assert_cmpuint(conf.places, >=, conf.nodes);
  g_assert_cmpuint(conf.places, <=, QFS_NODES_MAX);
  g_assert_true(qfs_store_conf_write(dir, &conf, NULL));
  g_assert_true(qfs_store_conf_read(dir, &again, &found, NULL) && found);
  g_assert_cmpstr(again.uuid, ==, conf.uuid);
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++)
    g_assert_cmpuint(qfs_settings_get(&again.settings, i), ==, qfs_settings_get(&conf.settings, i));
  for (guint i = 0; i < QFS_NODES_MAX; i++)
    g_assert_cmpstr(again.node_dirs[i], ==, conf.node_dirs[i]);
  qfs_store_conf_clear(&conf);
  qfs_store_conf_clear(&again);
  return 0;
}
