/* s3.h - builds signed S3 requests and parses their responses.
 *
 * Requests use path-style URLs and AWS Signature Version 4. Retries are left to bucket.h.
 *
 * Threading: one thread makes all calls, and its main loop runs the callbacks.
 */
#pragma once

#include "cluster/etcd/client/http.h"
#include "cluster/multihost.h"

typedef struct {
  char *url;     /* URL of the bucket, as "https://host/bucket". */
  char *folder;  /* Folder within the bucket. It is empty or ends with "/". */
  char *signing; /* The value for libcurl's CURLOPT_AWS_SIGV4 option. */
  char *key_id, *secret, *session_token;
  const char *cacert;
} S3Account;

/* Parses the bucket URL in config->s3_url and reads the S3 credentials. `config` is borrowed.
 * Returns NULL and sets `error` on failure. */
S3Account *s3_account_new(const QfsEtcdConfig *config, GError **error);
void s3_account_free(S3Account *account);

typedef struct {
  enum { S3_PUT, S3_GET, S3_DELETE, S3_LIST } verb;
  char *key;    /* The object's key in the bucket or, for a listing, the key prefix. */
  char *after;  /* The key after which a listing starts, or NULL to start at the beginning. */
  GBytes *data; /* The body of a PUT, which must stay valid until the transfer ends. */
  gsize offset, length; /* The byte range that a GET reads. */
} S3Request;

/* Signs a request and starts its HTTP transfer. With `reconnects`, it uses no idle connection. */
HttpTransfer *s3_send(const S3Account *account, Http *http, const S3Request *request,
                      gboolean reconnects, HttpDone done, gpointer user_data);

/* The parsed content of an XML response from S3. */
typedef struct {
  char *code; /* The S3 error code, such as "NoSuchKey", or an empty string. */
  gboolean is_listing, is_truncated;
  /* The error's message says that the bucket is full. Garage's code for that is "AccessDenied". */
  gboolean is_over_quota;
  GPtrArray *keys;
  char *next_marker; /* The key after which the next page of a listing starts. May be NULL. */
} S3Document;

/* Parses an S3 response. A body that is not XML yields an empty document. Free the result with
 * s3_document_free. */
S3Document *s3_parse(GBytes *body);
void s3_document_free(S3Document *document);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(S3Document, s3_document_free)
