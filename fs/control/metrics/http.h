/* http.h - the metrics over HTTP, where Prometheus fetches them: GET /metrics.
 *
 * Owns: the listening socket, and the thread of libmicrohttpd that answers. Leaves to others: the
 * text (prometheus.c). Only GET and HEAD are answered; `/` is one line that names /metrics.
 * Clients that are slow or too many cost nobody else anything: there are 16 connections at most,
 * each of which ends after 10 idle seconds.
 *
 * Threading: listen, start and stop from one thread; `text` is called by the server's own.
 */
#pragma once

#include <glib.h>
#include <sys/socket.h>

G_BEGIN_DECLS

typedef struct QfsMetricsHttp QfsMetricsHttp;

/* Newly allocated text for one answer; NULL: there is none now, which the client is told (503).
 * Must not block on a disk. */
typedef char *(*QfsMetricsText)(gpointer user_data);

/* Takes the port; clients wait until `start`. Blocks for up to `patience_us` while another process
 * has it. NULL: G_FILE_ERROR, one line that names the address. */
QfsMetricsHttp *qfs_metrics_http_listen(const struct sockaddr *address, socklen_t address_len,
                                        gint64 patience_us, GError **error);
/* "http://127.0.0.1:9400/metrics", with the port that was taken; borrowed. */
const char *qfs_metrics_http_url(const QfsMetricsHttp *http);
/* The listening socket, borrowed; shutdown(2) gives the port back, whoever else has it open. -1:
 * `http` is NULL. */
int qfs_metrics_http_socket(const QfsMetricsHttp *http);
/* Answers from now on. Once, and after the last fork. */
gboolean qfs_metrics_http_start(QfsMetricsHttp *http, QfsMetricsText text, gpointer user_data,
                                GError **error);
/* Gives the port back. `text` is not called any more when this returns. Accepts NULL, and what was
 * not started. */
void qfs_metrics_http_free(QfsMetricsHttp *http);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsMetricsHttp, qfs_metrics_http_free)

G_END_DECLS
