/* http.h - runs libcurl transfers asynchronously on a GMainContext.
 *
 * Threading: one thread makes all calls, and its main loop runs the callbacks. Errors are
 * reported to the callback in HttpResult.
 */
#pragma once

#include <curl/curl.h>
#include <glib.h>

typedef struct Http Http;
typedef struct HttpTransfer HttpTransfer;

typedef struct {
  const HttpTransfer *transfer; /* The transfer that has ended. */
  CURLcode code;
  const char *fault; /* A one-line error message, unless the code is CURLE_OK. */
  long status;       /* The HTTP status code, or 0 if the transfer failed. */
  gint64 date_s;     /* The time in the Date header, or 0 if there is none. */
  /* The response body, followed by a NUL byte. A body larger than 64 MiB fails the transfer. */
  GBytes *body;
} HttpResult;

/* Receives the borrowed result of an HTTP transfer. Only the main loop calls this function. */
typedef void (*HttpDone)(const HttpResult *result, gpointer user_data);

/* Creates an HTTP client. Its transfers fail if they make almost no progress for `timeout_ms`. */
Http *http_new(guint timeout_ms);
/* Frees the HTTP client. All transfers must have ended or been cancelled. */
void http_free(Http *http);

/* Returns a libcurl handle for http_start. It trusts only the CA file `cacert`, which is read for
 * each new connection, or the system's CAs if `cacert` is NULL. */
CURL *http_prepare(const char *url, const char *cacert);
/* Starts a transfer, and takes ownership of `easy` and `headers` (may be NULL). */
HttpTransfer *http_start(Http *http, CURL *easy, struct curl_slist *headers, HttpDone done,
                         gpointer user_data);
/* Returns for how long the transfer has neither received nor delivered data. Progress is noticed
 * only by this function, so call it periodically. */
gint64 http_idle_us(HttpTransfer *transfer);
/* Cancels and frees a transfer that has not ended. Its callback is not called. */
void http_cancel(HttpTransfer *transfer);
