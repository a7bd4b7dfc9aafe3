/* setting_effects.h - describes what a change of the settings would cost the user.
 *
 * These are pure functions, which any thread may call. A description is one newly
 * allocated line without a newline, or NULL if the change has no such effect.
 */
#pragma once

#include "cluster/engine.h"

/* Returns TRUE if `changes` sets `setting` to a value that keeps less history than that in `current`. */
gboolean qfs_setting_shortens_history(const QfsSettings *current, const QfsSettings *changes,
                                      QfsSetting setting);
/* Says how much history the changes discard. */
char *qfs_setting_effects_history(const QfsEngineStatus *status, const QfsSettings *changes);
/* Says why even a small write would fail after the changes. */
char *qfs_setting_effects_writes(const QfsEngineStatus *status, const QfsSettings *changes);
