/* config.c - lists and changes the store's settings, for the file .quorumfs/config and the verb CONFIGURE. */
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

static gboolean refuse(const ControlOrigin *origin, const char *why) {
  g_log(G_LOG_DOMAIN, QFS_LOG_REFUSAL, "cannot change the settings: %s", why);
  origin->answer(origin, EINVAL, why);
  return FALSE;
}

void control_log_effects(const QfsEngineStatus *before, const QfsSettings *changes) {
  g_autofree char *loss = qfs_setting_effects_history(before, changes),
                  *problem = qfs_setting_effects_writes(before, changes);
  if (loss != NULL)
    g_message("%s", loss);
  if (problem != NULL)
    g_warning("%s", problem);
}

gboolean control_config_parse(const ControlOrigin *origin, GBytes *data, QfsSettings *out) {
  gsize len;
  const char *bytes = g_bytes_get_data(data, &len);
  if (len == 0 || len > WRITE_BYTES_MAX || !g_utf8_validate_len(bytes, len, NULL))
    return refuse(origin, "expected at most 4 KiB of text in the form NAME=VALUE");
  g_autofree char *text = g_strndup(bytes, len);
  g_autoptr(GError) error = NULL;
  if (!qfs_options_parse_settings(out, text, &error) ||
      !qfs_settings_check_engine(out, qfs_engine_is_multihost(origin->control->engine), &error))
    return refuse(origin, error->message);
  return TRUE;
}

/* Logs the outcome and answers the command. `reason` explains an error. */
static void finish(const ControlOrigin *origin, const QfsSettings *changes, int error,
                   const char *reason) {
  g_autofree char *list = qfs_settings_to_list(changes);
  if (error == 0)
    g_message("settings changed: %s", list);
  else
    g_warning("cannot save the settings %s: %s", list, reason);
  origin->answer(origin, error, reason);
}

static void save_on_disks(const ControlOrigin *origin, const QfsSettings *changes) {
  QfsEngine *engine = origin->control->engine;
  g_autoptr(GError) error = NULL;
  QfsEngineStatus *before = qfs_engine_status(engine);
  if (engine->ops->configure(engine, changes, TRUE, &error))
    control_log_effects(before, changes);
  qfs_engine_status_free(before);
  const gboolean is_full = g_error_matches(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_NO_SPACE);
  g_autofree char *reason =
      error == NULL ? NULL
                    : g_strconcat("the daemon could not write store.conf: ", error->message,
                                  is_full ? "; its disk is full; free some space, for example by "
                                            "deleting the automatic snapshots with "
                                            "'quorumfs gc --history MOUNTPOINT', and try again"
                                          : "",
                                  NULL);
  finish(origin, changes, error == NULL ? 0 : is_full ? ENOSPC : EIO, reason);
}

static void saved_in_etcd(QfsRequest *request, gpointer data) {
  g_autofree ControlOrigin *origin = data;
  const QfsSettings changes = *request->configure.changes;
  const QfsStatus status = request->status;
  qfs_request_free(request);
  g_autofree char *reason =
      status != QFS_OK ? qfs_failure_describe(origin->control->engine, status) : NULL;
  finish(origin, &changes, qfs_status_to_errno(status), reason);
}

void control_config_save(const ControlOrigin *origin, const QfsSettings *changes) {
  g_autofree char *list = qfs_settings_to_list(changes);
  if (*list == '\0')
    origin->answer(origin, 0, NULL);
  else if (qfs_engine_is_multihost(origin->control->engine))
    control_submit(
        origin->control,
        qfs_configure_request_new(changes, saved_in_etcd, g_memdup2(origin, sizeof *origin)),
        origin->is_interrupted);
  else
    save_on_disks(origin, changes);
}
