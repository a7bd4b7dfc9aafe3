/* http.h - runs libcurl's transfers on the main context. */
#pragma once

#include <curl/curl.h>
#include <glib.h>

typedef struct Http Http;
typedef struct HttpTransfer HttpTransfer;

typedef struct {
  CURLcode code;
  const char *fault; /* one line, unless CURLE_OK */
  long status;       /* 0 unless CURLE_OK */
  GBytes *body;      /* a NUL follows it; one of more than 64 MiB fails the transfer */
} HttpResult;

/* The result is borrowed. Only the main loop calls this. */
typedef void (*HttpDone)(const HttpResult *result, gpointer user_data);

/* A transfer fails when it makes hardly any progress for `timeout_ms`. */
Http *http_new(guint timeout_ms);
/* All transfers must have ended, or be cancelled. */
void http_free(Http *http);

/* A handle for http_start. It trusts only `cacert`; NULL: the system's authorities. */
CURL *http_prepare(const char *url, const char *cacert);
/* Takes `easy` and `headers` (may be NULL) over. */
HttpTransfer *http_start(Http *http, CURL *easy, struct curl_slist *headers, HttpDone done,
                         gpointer user_data);
/* Frees a transfer that has not ended. Its function is not called. */
void http_cancel(HttpTransfer *transfer);
