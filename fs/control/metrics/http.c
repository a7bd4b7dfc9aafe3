/* http.c - the HTTP server for the metrics, based on libmicrohttpd. See http.h. */
#include "fs/control/metrics/http.h"

#include <errno.h>
#include <microhttpd.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

#define CONNECTIONS_MAX 16
#define IDLE_SECONDS_MAX 10

struct QfsMetricsHttp {
  int socket;
  char *url;
  struct MHD_Daemon *server;
  QfsMetricsText text;
  gpointer user_data;
};

/* Formats a socket address, for example as "127.0.0.1:9400" or "[::1]:9400". */
static char *address_text(const struct sockaddr *address, socklen_t len) {
  char host[NI_MAXHOST] = "?", port[NI_MAXSERV] = "?";
  getnameinfo(address, len, host, sizeof host, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV);
  return g_strdup_printf(address->sa_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host, port);
}

/* Returns a socket that listens at `address`. On failure, returns -1 and sets errno. */
static int listen_at(const struct sockaddr *address, socklen_t len) {
  const int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  /* SO_REUSEADDR allows binding the port while connections of a previous daemon are still
   * closing. */
  const int on = 1;
  if (fd < 0)
    return -1;
  if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
      bind(fd, address, len) == 0 && listen(fd, CONNECTIONS_MAX) == 0)
    return fd;
  const int code = errno;
  close(fd);
  errno = code;
  return -1;
}

QfsMetricsHttp *qfs_metrics_http_listen(const struct sockaddr *address, socklen_t address_len,
                                        gint64 timeout_us, GError **error) {
  const gint64 until_us = g_get_monotonic_time() + timeout_us;
  int fd;
  while ((fd = listen_at(address, address_len)) < 0 && errno == EADDRINUSE &&
         g_get_monotonic_time() < until_us)
    g_usleep(20000);
  if (fd < 0) {
    const int code = errno;
    g_autofree char *text = address_text(address, address_len);
    g_set_error(error, G_FILE_ERROR, (gint)g_file_error_from_errno(code),
                "cannot serve metrics on %s: %s", text, g_strerror(code));
    return NULL;
  }
  struct sockaddr_storage taken;
  socklen_t taken_len = sizeof taken;
  getsockname(fd, (struct sockaddr *)&taken, &taken_len);
  g_autofree char *text = address_text((struct sockaddr *)&taken, taken_len);
  QfsMetricsHttp *http = g_new0(QfsMetricsHttp, 1);
  http->socket = fd;
  http->url = g_strdup_printf("http://%s/metrics", text);
  return http;
}

const char *qfs_metrics_http_url(const QfsMetricsHttp *http) {
  return http->url;
}

int qfs_metrics_http_socket(const QfsMetricsHttp *http) {
  return http != NULL ? http->socket : -1;
}

/* Queues an HTTP response with the body `text`, and frees `text`. */
static enum MHD_Result reply(struct MHD_Connection *connection, guint status, const char *type,
                             char *text) {
  struct MHD_Response *response =
      MHD_create_response_from_buffer(strlen(text), text, MHD_RESPMEM_MUST_COPY);
  g_free(text);
  if (response == NULL)
    return MHD_NO; /* MHD_NO makes libmicrohttpd close the connection. */
  MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
  if (status == MHD_HTTP_METHOD_NOT_ALLOWED)
    MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
  const enum MHD_Result result = MHD_queue_response(connection, status, response);
  MHD_destroy_response(response);
  return result;
}

static enum MHD_Result answer(void *user_data, struct MHD_Connection *connection, const char *path,
                              const char *method, const char *version, const char *upload,
                              size_t *upload_len, void **state) {
  static const char plain[] = "text/plain; charset=utf-8",
                    metrics[] = "text/plain; version=0.0.4; charset=utf-8";
  const QfsMetricsHttp *http = user_data;
  if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0)
    return reply(connection, MHD_HTTP_METHOD_NOT_ALLOWED, plain,
                 g_strdup("method not allowed; use GET or HEAD\n"));
  /* libmicrohttpd calls this handler at least twice for each request. Respond on the second
   * call, because responding on the first would prevent reuse of the connection. */
  if (*state == NULL) {
    *state = connection;
    return MHD_YES;
  }
  if (strcmp(path, "/") == 0)
    return reply(connection, MHD_HTTP_OK, plain,
                 g_strdup("quorumfs: the metrics are at /metrics\n"));
  if (strcmp(path, "/metrics") != 0)
    return reply(connection, MHD_HTTP_NOT_FOUND, plain,
                 g_strdup("not found; the metrics are at /metrics\n"));
  char *text = http->text(http->user_data);
  return text != NULL ? reply(connection, MHD_HTTP_OK, metrics, text)
                      : reply(connection, MHD_HTTP_SERVICE_UNAVAILABLE, plain,
                              g_strdup("the store is not mounted\n"));
}

gboolean qfs_metrics_http_start(QfsMetricsHttp *http, QfsMetricsText text, gpointer user_data,
                                GError **error) {
  http->text = text;
  http->user_data = user_data;
  http->server = MHD_start_daemon(MHD_USE_AUTO_INTERNAL_THREAD | MHD_USE_ITC, 0, NULL, NULL, answer,
                                  http, MHD_OPTION_LISTEN_SOCKET, http->socket,
                                  MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX,
                                  MHD_OPTION_CONNECTION_TIMEOUT, IDLE_SECONDS_MAX, MHD_OPTION_END);
  if (http->server != NULL) /* The server now owns the socket and closes it when it stops. */
    return TRUE;
  g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_FAILED,
              "cannot serve metrics on %s: the HTTP server failed to start", http->url);
  return FALSE;
}

void qfs_metrics_http_free(QfsMetricsHttp *http) {
  if (http == NULL)
    return;
  /* Release the port even if another process also has the socket open. */
  shutdown(http->socket, SHUT_RDWR);
  if (http->server != NULL)
    MHD_stop_daemon(http->server);
  else
    close(http->socket);
  g_free(http->url);
  g_free(http);
}
