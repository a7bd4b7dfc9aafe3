/* privacy.c - compares a directory with its versions in the snapshots. See privacy.h. */
#include "fs/cli/history/privacy.h"

#include "storage/record/hash.h"

#include <sys/sysmacros.h>

typedef enum { UNKNOWN = 1, NOT_OPENED, OPENED } Verdict;

struct QfsPrivacy {
  const CliHistory *history;
  JsonParser *parser;
  JsonArray *snapshots; /* Borrowed from `parser`, or NULL. */
  gboolean admits_others;
  GHashTable *verdicts; /* Maps a directory and a snapshot to their Verdict. */
};

static gboolean admits_others(const CliStore *store) {
  g_autofree char *table = NULL;
  struct stat st;
  if (fstat(store->root, &st) != 0 ||
      !g_file_get_contents("/proc/self/mountinfo", &table, NULL, NULL))
    return TRUE;
  g_autofree char *pattern =
      g_strdup_printf("^\\d+ \\d+ %u:%u .*,allow_other\\b", major(st.st_dev), minor(st.st_dev));
  return g_regex_match_simple(pattern, table, G_REGEX_MULTILINE | G_REGEX_RAW, 0);
}

QfsPrivacy *qfs_privacy_new(const CliHistory *history) {
  QfsPrivacy *privacy = g_new(QfsPrivacy, 1);
  *privacy =
      (QfsPrivacy){.history = history,
                   .parser = json_parser_new(),
                   .admits_others = admits_others(history->store),
                   .verdicts = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL)};
  JsonObject *status = history->is_multihost ? NULL : cli_history_status(history, privacy->parser);
  JsonNode *snapshots = status != NULL ? json_object_get_member(status, "snapshots") : NULL;
  if (snapshots != NULL && JSON_NODE_HOLDS_ARRAY(snapshots))
    privacy->snapshots = json_node_get_array(snapshots);
  return privacy;
}

void qfs_privacy_free(QfsPrivacy *privacy) {
  g_object_unref(privacy->parser);
  g_hash_table_unref(privacy->verdicts);
  g_free(privacy);
}

/* Compares `directory` with its version in `snapshot`, which may be NULL. */
static Verdict compare(QfsPrivacy *privacy, const QfsDeleted *node, const QfsRecord *directory,
                       JsonObject *snapshot) {
  if (snapshot == NULL)
    return UNKNOWN;
  g_autofree char *pair = g_strdup_printf("%p %p", (const void *)directory, (void *)snapshot);
  Verdict verdict = GPOINTER_TO_UINT(g_hash_table_lookup(privacy->verdicts, pair));
  if (verdict != 0)
    return verdict;
  g_autofree char *key = qfs_deleted_path(node, "");
  g_auto(CliFd) top = cli_history_open(privacy->history, cli_history_when(snapshot));
  g_auto(QfsVersion) old = qfs_version_find(top, key),
                     now = qfs_deleted_find(privacy->history->store, node, directory);
  verdict = old.error != 0 || now.error != 0 || qfs_version_birth(&old) != qfs_version_birth(&now)
                ? UNKNOWN
            : qfs_directory_was_opened(&old, &now) ? OPENED
                                                   : NOT_OPENED;
  g_hash_table_insert(privacy->verdicts, g_steal_pointer(&pair), GUINT_TO_POINTER(verdict));
  return verdict;
}

gboolean qfs_privacy_was_lifted(QfsPrivacy *privacy, const QfsDeleted *node,
                                const QfsRecord *directory, const QfsRecord *entry) {
  const QfsAttr *attr = &directory->attr;
  if (attr->ctime_ns <= qfs_trash_entry_time(entry) || (attr->mode & (S_IXGRP | S_IXOTH)) == 0)
    return FALSE;
  JsonObject *before = NULL, *after = NULL;
  for (guint i = 0;
       privacy->snapshots != NULL && i < json_array_get_length(privacy->snapshots) && after == NULL;
       i++) {
    JsonObject *snapshot = json_array_get_object_element(privacy->snapshots, i);
    *((guint64)cli_number(snapshot, "id") <= entry->seq ? &before : &after) = snapshot;
  }
  const Verdict verdict = compare(privacy, node, directory, before);
  /* A change of the entries advances both times, and a chmod only the ctime. */
  return verdict == OPENED || compare(privacy, node, directory, after) == OPENED ||
         (verdict == UNKNOWN && privacy->admits_others && attr->ctime_ns != attr->mtime_ns);
}
