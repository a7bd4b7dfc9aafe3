/* setting_effects.h - describes what a change of the settings would cost the user.
 *
 * These are pure functions, which any thread may call. Of `status` they use only `snapshots`,
 * `history_s`, `disk_use.history`, `value_bytes` and `replicas`. Each returns one newly allocated
 * line without a newline, or NULL if the change has no such effect.
 */
#pragma once

#include "cluster/engine.h"

/* Says how much history the changes discard. */
char *qfs_setting_effects_history(const QfsEngineStatus *status, const QfsSettings *changes);
/* Says why even a small write would fail after the changes. */
char *qfs_setting_effects_writes(const QfsEngineStatus *status, const QfsSettings *changes);
