/* config.c - the file .quorumfs/config, which lists and changes the store's settings. */
#include "fs/control/control_private.h"

#include "fs/control/status/setting_effects.h"
#include "fs/daemon/options.h"
#include "fs/util/log.h"

#include <errno.h>
#include <string.h>

#define WRITE_BYTES_MAX 4096

char *control_config_text(QfsControl *control) {
  if (control->engine->ops->configure == NULL)
    return g_strdup(QFS_NO_SETTINGS "\n");
  const QfsSettings settings = qfs_engine_settings(control->engine);
  GString *out = g_string_new(NULL);
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++) {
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

int control_config_write(QfsControl *control, GBytes *data) {
  QfsEngine *engine = control->engine;
  gsize len;
  const char *bytes = g_bytes_get_data(data, &len);
  if (engine->ops->configure == NULL)
    return refuse(EOPNOTSUPP, QFS_NO_SETTINGS);
  if (len == 0 || len > WRITE_BYTES_MAX || !g_utf8_validate_len(bytes, len, NULL))
    return refuse(EINVAL, "expected at most 4 KiB of text in the form NAME=VALUE");
  g_autofree char *text = g_strndup(bytes, len);
  g_autoptr(GError) error = NULL;
  QfsSettings changes = {0};
  if (!qfs_options_parse_settings(&changes, text, &error))
    return refuse(EINVAL, error->message);
  g_autofree char *list = qfs_settings_to_list(&changes);
  if (*list == '\0')
    return 0;
  QfsEngineStatus *before = qfs_engine_status(engine);
  const gboolean is_saved = engine->ops->configure(engine, &changes, TRUE, &error);
  if (is_saved)
    control_log_effects(before, &changes);
  qfs_engine_status_free(before);
  if (!is_saved) {
    g_warning("cannot save the settings %s: %s", list, error->message);
    return g_error_matches(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_NO_SPACE) ? ENOSPC : EIO;
  }
  g_message("settings changed: %s", list);
  return 0;
}
