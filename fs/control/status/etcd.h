/* etcd.h - what status and status.json say of a store in etcd. Any thread. */
#pragma once

#include "cluster/multihost.h"

#include <json-glib/json-glib.h>

G_BEGIN_DECLS

/* Lines of the form "name       value". */
void control_shared_append_figures(GString *out, const QfsEtcdConfig *config,
                                   const QfsSharedStatus *shared);
/* The tables of members and of hosts. */
void control_shared_append_tables(GString *out, const QfsSharedStatus *shared);
/* Adds members to the object that `json` is in. */
void control_shared_add_json(JsonBuilder *json, const QfsEtcdConfig *config,
                             const QfsSharedStatus *shared);

G_END_DECLS
