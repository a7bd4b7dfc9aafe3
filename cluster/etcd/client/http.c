/* http.c - connects the sockets and timers of libcurl's multi interface to a GMainContext. */
#include "cluster/etcd/client/http.h"

#include <glib-unix.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>

#define BODY_MAX (64 << 20)
#define SLOWEST_BYTES_PER_S 1024L

struct Http {
  GSource timer;
  CURLM *multi;
  GHashTable *sockets; /* Maps a socket descriptor to the GSource that polls it. */
  long timeout_ms;
};

struct HttpTransfer {
  Http *http;
  CURL *easy;
  struct curl_slist *headers;
  GString *body;
  char fault[CURL_ERROR_SIZE];
  HttpDone done;
  gpointer user_data;
  curl_socket_t socket; /* The socket that libcurl last asked to poll, or CURL_SOCKET_BAD. */
  curl_off_t moved;     /* The bytes received and delivered, as of the last http_idle_us. */
  gint64 moved_us;      /* When `moved` last changed. */
};

void http_cancel(HttpTransfer *transfer) {
  curl_multi_remove_handle(transfer->http->multi, transfer->easy);
  curl_easy_cleanup(transfer->easy);
  curl_slist_free_all(transfer->headers);
  if (transfer->body != NULL)
    g_string_free(transfer->body, TRUE);
  g_free(transfer);
}

static HttpTransfer *transfer_of(CURL *easy) {
  char *private = NULL;
  curl_easy_getinfo(easy, CURLINFO_PRIVATE, &private);
  return (HttpTransfer *)private;
}

static void finish(CURL *easy, CURLcode code) {
  HttpTransfer *transfer = transfer_of(easy);
  g_autoptr(GBytes) body = g_string_free_to_bytes(g_steal_pointer(&transfer->body));
  HttpResult result = {.transfer = transfer, .code = code, .body = body};
  if (code == CURLE_OK)
    curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &result.status);
  else
    result.fault = *transfer->fault ? g_strchomp(transfer->fault) : curl_easy_strerror(code);
  struct curl_header *date;
  if (curl_easy_header(easy, "Date", 0, CURLH_HEADER, -1, &date) == CURLHE_OK)
    result.date_s = MAX(curl_getdate(date->value, NULL), 0);
  transfer->done(&result, transfer->user_data);
  http_cancel(transfer);
}

static gboolean act(Http *http, curl_socket_t fd, int events) {
  int count;
  curl_multi_socket_action(http->multi, fd, events, &count);
  for (CURLMsg *message; (message = curl_multi_info_read(http->multi, &count)) != NULL;)
    finish(message->easy_handle, message->data.result);
  return G_SOURCE_CONTINUE;
}

static gboolean on_socket(int fd, GIOCondition condition, gpointer http) {
  return act(http, fd,
             (condition & ~G_IO_OUT ? CURL_CSELECT_IN : 0) |
                 (condition & G_IO_OUT ? CURL_CSELECT_OUT : 0));
}

static gboolean on_timer(GSource *timer, GSourceFunc unused, gpointer user_data) {
  g_source_set_ready_time(timer, -1);
  return act((Http *)timer, CURL_SOCKET_TIMEOUT, 0);
}

static void source_free(gpointer source) {
  g_source_destroy(source);
  g_source_unref(source);
}

static int watch_socket(CURL *easy, curl_socket_t fd, int what, void *data, void *unused) {
  Http *http = data;
  g_hash_table_remove(http->sockets, GINT_TO_POINTER(fd));
  HttpTransfer *transfer = transfer_of(easy); /* NULL for a handle of libcurl's own. */
  if (transfer != NULL)
    transfer->socket = what == CURL_POLL_REMOVE ? CURL_SOCKET_BAD : fd;
  if (what == CURL_POLL_REMOVE)
    return 0;
  GSource *source = g_unix_fd_source_new(fd, (what & CURL_POLL_IN ? G_IO_IN : 0) |
                                                 (what & CURL_POLL_OUT ? G_IO_OUT : 0));
  g_source_set_callback(source, G_SOURCE_FUNC(on_socket), http, NULL);
  g_source_attach(source, g_source_get_context(&http->timer));
  g_hash_table_insert(http->sockets, GINT_TO_POINTER(fd), source);
  return 0;
}

static int set_timer(CURLM *multi, long ms, void *timer) {
  g_source_set_ready_time(timer, ms < 0 ? -1 : g_get_monotonic_time() + (gint64)ms * 1000);
  return 0;
}

static size_t on_body(char *data, size_t one, size_t length, void *user_data) {
  GString *body = user_data;
  if (body->len + length > BODY_MAX)
    return 0;
  g_string_append_len(body, data, length);
  return length;
}

Http *http_new(guint timeout_ms) {
  static GSourceFuncs funcs = {.dispatch = on_timer};
  Http *http = (Http *)g_source_new(&funcs, sizeof *http);
  if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK ||
      (http->multi = curl_multi_init()) == NULL)
    g_error("cannot initialize libcurl");
  http->timeout_ms = timeout_ms;
  http->sockets = g_hash_table_new_full(NULL, NULL, NULL, source_free);
  curl_multi_setopt(http->multi, CURLMOPT_SOCKETFUNCTION, watch_socket);
  curl_multi_setopt(http->multi, CURLMOPT_SOCKETDATA, http);
  curl_multi_setopt(http->multi, CURLMOPT_TIMERFUNCTION, set_timer);
  curl_multi_setopt(http->multi, CURLMOPT_TIMERDATA, &http->timer);
  curl_multi_setopt(http->multi, CURLMOPT_MAXCONNECTS, 32L); /* Keep up to 32 idle connections. */
  g_source_attach(&http->timer, g_main_context_get_thread_default());
  return http;
}

void http_free(Http *http) {
  curl_multi_cleanup(http->multi);
  g_hash_table_unref(http->sockets);
  source_free(&http->timer);
}

CURL *http_prepare(const char *url, const char *cacert) {
  CURL *easy = curl_easy_init();
  if (easy == NULL)
    g_error("out of memory");
  curl_easy_setopt(easy, CURLOPT_URL, url);
  curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
  /* Never wait for a hanging name lookup during cleanup. */
  curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L);
  curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
  curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, 256L << 10);
  if (cacert != NULL) {
    curl_easy_setopt(easy, CURLOPT_CAINFO, cacert);
    curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    /* The file may be renewed, but libcurl would keep its content for a day. */
    curl_easy_setopt(easy, CURLOPT_CA_CACHE_TIMEOUT, 0L);
  }
  return easy;
}

HttpTransfer *http_start(Http *http, CURL *easy, struct curl_slist *headers, HttpDone done,
                         gpointer user_data) {
  HttpTransfer *transfer = g_new(HttpTransfer, 1);
  *transfer = (HttpTransfer){.http = http,
                             .easy = easy,
                             .headers = headers,
                             .body = g_string_new(NULL),
                             .done = done,
                             .user_data = user_data,
                             .socket = CURL_SOCKET_BAD,
                             .moved_us = g_get_monotonic_time()};
  curl_easy_setopt(easy, CURLOPT_PRIVATE, transfer);
  curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers);
  curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, transfer->fault);
  curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
  curl_easy_setopt(easy, CURLOPT_WRITEDATA, transfer->body);
  curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, http->timeout_ms);
  curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, SLOWEST_BYTES_PER_S);
  curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, (http->timeout_ms + 999) / 1000);
  curl_multi_add_handle(http->multi, easy);
  return transfer;
}

gint64 http_idle_us(HttpTransfer *transfer) {
  curl_off_t received = 0, sent = 0;
  curl_easy_getinfo(transfer->easy, CURLINFO_SIZE_DOWNLOAD_T, &received);
  curl_easy_getinfo(transfer->easy, CURLINFO_SIZE_UPLOAD_T, &sent);
  /* The kernel may accept a whole upload at once and then take seconds to deliver it. */
  int undelivered = 0;
  if (transfer->socket != CURL_SOCKET_BAD && ioctl(transfer->socket, SIOCOUTQ, &undelivered) != 0)
    undelivered = 0;
  const curl_off_t moved = received + sent - undelivered;
  const gint64 now_us = g_get_monotonic_time();
  if (moved != transfer->moved) {
    transfer->moved = moved;
    transfer->moved_us = now_us;
  }
  return now_us - transfer->moved_us;
}
