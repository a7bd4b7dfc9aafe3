/* dial.h - makes a TCP connection to an endpoint, with verified TLS for "https://".
 *
 * Threading, here and in all of client/: one thread makes all calls. Its thread-default
 * GMainContext runs all callbacks.
 */
#pragma once

#include "cluster/multihost.h"

#include <gio/gio.h>

typedef struct Dialer Dialer;

/* Checks the form of `endpoint`, and reads the certificates that `config` (borrowed) names.
 * Each connection reads them again. */
Dialer *dialer_new(const char *endpoint, const QfsEtcdConfig *config, GError **error);
/* Cancel the attempt first, if one is under way. */
void dialer_free(Dialer *dialer);
const char *dialer_scheme(const Dialer *dialer);
const char *dialer_authority(const Dialer *dialer); /* "HOST:PORT" */

/* The callee owns `stream`, which owns `socket`. Both are NULL if there is a `fault`. */
typedef void (*DialDone)(GIOStream *stream, GSocket *socket, const char *fault, gpointer user_data);
/* `done` is not called after `cancellable` was cancelled. */
void dialer_dial(Dialer *dialer, GCancellable *cancellable, DialDone done, gpointer user_data);
/* Runs the main context until the cancelled attempts of this thread have freed their memory. */
void dialer_drain(void);
