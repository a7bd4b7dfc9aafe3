/* config.c - the file .quorumfs/config, which lists and changes the store's settings. */
#include "fs/control/control_private.h"

#include "cluster/engine_status.h"
#include "fs/control/status/setting_effects.h"
#include "fs/daemon/options.h"
#include "fs/util/errno_map.h"
#include "fs/util/failure.h"
#include "fs/util/log.h"

#include <errno.h>
#include <string.h>

#define WRITE_BYTES_MAX 4096

char *control_config_text(QfsControl *control) {
  const QfsSettings settings = qfs_engine_settings(control->engine);
  GString *out = g_string_new(NULL);
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++) {
    if (!qfs_setting_applies(i, qfs_engine_is_multihost(control->engine)))
      continue;
    g_autofree char *value = qfs_settings_text(&settings, i);
    g_string_append_printf(out, "%s=%s\n", qfs_setting_table[i].name, value);
  }
  return g_string_free(out, FALSE);
}

static int refuse(int error, const char *why) {
  g_log(G_LOG_DOMAIN, QFS_LOG_REFUSAL, "cannot change the settings: %s", why);
  return error;
}

void control_log_effects(const QfsEngineStatus *before, const QfsSettings *changes) {
  g_autofree char *loss = qfs_setting_effects_history(before, changes),
                  *problem = qfs_setting_effects_writes(before, changes);
  if (loss != NULL)
    g_message("%s", loss);
  if (problem != NULL)
    g_warning("%s", problem);
}

/* Returns 0 or an errno value. */
static int parse_changes(QfsEngine *engine, GBytes *data, QfsSettings *out) {
  gsize len;
  const char *bytes = g_bytes_get_data(data, &len);
  if (len == 0 || len > WRITE_BYTES_MAX || !g_utf8_validate_len(bytes, len, NULL))
    return refuse(EINVAL, "expected at most 4 KiB of text in the form NAME=VALUE");
  g_autofree char *text = g_strndup(bytes, len);
  g_autoptr(GError) error = NULL;
  if (!qfs_options_parse_settings(out, text, &error) ||
      !qfs_settings_check_engine(out, qfs_engine_is_multihost(engine), &error))
    return refuse(EINVAL, error->message);
  return 0;
}

/* Returns 0 or an errno value. */
static int save_on_disks(QfsEngine *engine, const QfsSettings *changes, const char *list) {
  g_autoptr(GError) error = NULL;
  QfsEngineStatus *before = qfs_engine_status(engine);
  const gboolean is_saved = engine->ops->configure(engine, changes, TRUE, &error);
  if (is_saved)
    control_log_effects(before, changes);
  qfs_engine_status_free(before);
  if (!is_saved) {
    g_warning("cannot save the settings %s: %s", list, error->message);
    return g_error_matches(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_NO_SPACE) ? ENOSPC : EIO;
  }
  g_message("settings changed: %s", list);
  return 0;
}

typedef struct {
  QfsEngine *engine;
  char *list;
  gsize written;
  QfsControlWriteDone done;
  gpointer user_data;
} ConfigWrite;

static void saved_in_etcd(QfsRequest *request, gpointer data) {
  g_autofree ConfigWrite *write = data;
  g_autofree char *list = write->list;
  const QfsStatus status = request->status;
  qfs_request_free(request);
  if (status == QFS_OK) {
    g_message("settings changed: %s", list);
  } else {
    g_autofree char *reason = qfs_failure_describe(write->engine, status);
    g_warning("cannot save the settings %s: %s", list, reason);
  }
  write->done(qfs_status_to_errno(status), status == QFS_OK ? write->written : 0, write->user_data);
}

void control_config_write(QfsControl *control, GBytes *data, const gint *is_interrupted,
                          QfsControlWriteDone done, gpointer user_data) {
  QfsEngine *engine = control->engine;
  QfsSettings changes = {0};
  int error = parse_changes(engine, data, &changes);
  g_autofree char *list = qfs_settings_to_list(&changes);
  if (error == 0 && *list != '\0' && qfs_engine_is_multihost(engine)) {
    ConfigWrite *write = g_new(ConfigWrite, 1);
    *write = (ConfigWrite){engine, g_steal_pointer(&list), g_bytes_get_size(data), done, user_data};
    control_submit(control, qfs_configure_request_new(&changes, saved_in_etcd, write),
                   is_interrupted);
    return;
  }
  if (error == 0 && *list != '\0')
    error = save_on_disks(engine, &changes, list);
  done(error, error == 0 ? g_bytes_get_size(data) : 0, user_data);
}
