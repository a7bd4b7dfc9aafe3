/* verbs.c - the table of all requests that a command can send. See call.h. */
#include "fs/control/call.h"

#define SMALL (16u << 10)
#define LARGE (2 * QFS_COPY_PIECE)
#define PATHS (8u << 20)

// clang-format off
const ControlVerb control_verbs[QFS_VERBS] = {
  /*                     public changes bytes  first                       run, start */
  [QFS_VERB_CHANGE]   = {TRUE,  TRUE,   LARGE, CONTROL_FIRST_KEYS,         control_change_run, control_change_start},
  [QFS_VERB_UPLOAD]   = {TRUE,  TRUE,   LARGE, CONTROL_FIRST_NOTHING,      NULL, control_upload_start},
  [QFS_VERB_SCAN]     = {TRUE,  FALSE,  PATHS, CONTROL_FIRST_CLOSED_FILES, control_scan_run, NULL},
  [QFS_VERB_BEGIN]    = {FALSE, FALSE,  SMALL, CONTROL_FIRST_DIR_TIMES,    control_records_find, NULL},
  [QFS_VERB_VIEW]     = {FALSE, FALSE,  SMALL, CONTROL_FIRST_DIR_TIMES,    control_records_view, NULL},
  [QFS_VERB_LIST]     = {FALSE, FALSE,  SMALL, CONTROL_FIRST_NOTHING,      control_records_list, NULL},
  [QFS_VERB_GET]      = {FALSE, FALSE,  SMALL, CONTROL_FIRST_NOTHING,      control_records_find, NULL},
  [QFS_VERB_LOOK]     = {FALSE, FALSE,  SMALL, CONTROL_FIRST_NOTHING,      control_records_find, NULL},
  [QFS_VERB_READ]     = {FALSE, FALSE,  SMALL, CONTROL_FIRST_NOTHING,      control_records_read, NULL},
  [QFS_VERB_SEEK]     = {FALSE, FALSE,  SMALL, CONTROL_FIRST_NOTHING,      control_records_read, NULL},
  [QFS_VERB_STAGE]    = {FALSE, TRUE,   LARGE, CONTROL_FIRST_NOTHING,      control_records_stage, NULL},
  [QFS_VERB_IMPORT]   = {FALSE, TRUE,   LARGE, CONTROL_FIRST_KEYS,         control_records_import, control_records_check_import},
  [QFS_VERB_LINK]     = {FALSE, TRUE,   LARGE, CONTROL_FIRST_KEYS,         control_records_link, control_records_check_import},
  [QFS_VERB_SYNC]     = {FALSE, TRUE,   SMALL, CONTROL_FIRST_NOTHING,      control_records_sync, NULL},
  [QFS_VERB_CHANGES]  = {FALSE, FALSE,  SMALL, CONTROL_FIRST_CHANGES,      control_records_changes, NULL},
  [QFS_VERB_SET_UNDO] = {FALSE, TRUE,   SMALL, CONTROL_FIRST_NOTHING,      control_records_set_undo, NULL},
  [QFS_VERB_NODES]    = {TRUE,  FALSE,  SMALL, CONTROL_FIRST_NOTHING,      control_nodes_run, NULL},
  [QFS_VERB_NODE]     = {FALSE, TRUE,   SMALL, CONTROL_FIRST_NOTHING,      control_node_run, NULL},
  [QFS_VERB_CONFIGURE] = {FALSE, TRUE,  SMALL, CONTROL_FIRST_NOTHING,      control_config_run, NULL},
  [QFS_VERB_INFO]     = {TRUE,  FALSE,  SMALL, CONTROL_FIRST_NOTHING,      control_info_run, NULL},
  [QFS_VERB_JOB]      = {FALSE, TRUE,   SMALL, CONTROL_FIRST_NOTHING,      control_job_run, NULL},
  [QFS_VERB_REPLICAS] = {FALSE, FALSE,  SMALL, CONTROL_FIRST_NOTHING,      control_replicas_run, NULL},
};
// clang-format on
