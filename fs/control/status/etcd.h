/* etcd.h - the parts of `status` and `status.json` that describe a store in etcd.
 *
 * These functions only format their arguments. They cannot fail, and any thread may call them.
 */
#pragma once

#include "cluster/engine.h"
#include "fs/util/json_text.h"

/* Appends the use of space and the tables of etcd members and hosts to the status text. */
void control_etcd_append_summary(GString *out, const QfsEtcdConfig *config,
                                 const QfsEngineStatus *status);
/* Appends the lease, caching and request statistics to the status text, one "name value" line
 * each. */
void control_etcd_append_details(GString *out, const QfsEtcdConfig *config,
                                 const QfsMultihostStatus *multihost);
/* Adds the etcd statistics, members and hosts to the JSON object that `json` is currently
 * building. */
void control_etcd_add_json(json_t *json, const QfsEtcdConfig *config,
                           const QfsEngineStatus *status);
