/* dial.h - opens a TCP connection to an etcd endpoint, with verified TLS for "https://".
 *
 * Threading: here and in all of client/, one thread makes all calls, and its thread-default
 * GMainContext runs all callbacks.
 */
#pragma once

#include "cluster/multihost.h"

#include <gio/gio.h>

typedef struct Dialer Dialer;

/* Creates a dialer for `endpoint`, after validating the endpoint and reading the certificates
 * named in `config` (borrowed). The certificates are read again for each connection. Returns
 * NULL and sets `error` on failure. */
Dialer *dialer_new(const char *endpoint, const QfsEtcdConfig *config, GError **error);
/* Frees the dialer. The caller must first cancel any connection attempt in progress. */
void dialer_free(Dialer *dialer);
/* Returns the endpoint's URL scheme, "http" or "https". */
const char *dialer_scheme(const Dialer *dialer);
/* Returns the endpoint's address as "HOST:PORT". */
const char *dialer_authority(const Dialer *dialer);

/* Receives the result of a connection attempt. The callee owns `stream`, which owns `socket`. On
 * failure both are NULL and `fault` gives the reason. */
typedef void (*DialDone)(GIOStream *stream, GSocket *socket, const char *fault, gpointer user_data);
/* Starts a connection attempt. `done` is not called if `cancellable` is cancelled first. */
void dialer_dial(Dialer *dialer, GCancellable *cancellable, DialDone done, gpointer user_data);
/* Runs the main context until this thread's cancelled connection attempts have freed their
 * memory. */
void dialer_drain(void);
