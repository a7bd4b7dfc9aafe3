/* s3.h - the form of S3's requests and responses: path style, Signature Version 4. */
#pragma once

#include "cluster/etcd/client/http.h"
#include "cluster/multihost.h"

typedef struct {
  char *url;     /* "https://host/bucket" */
  char *folder;  /* empty, or it ends with "/" */
  char *signing; /* CURLOPT_AWS_SIGV4 */
  char *key_id, *secret, *session_token;
  const char *cacert;
} S3Account;

/* Reads config->chunks and the keys. `config` is borrowed. */
S3Account *s3_account_new(const QfsEtcdConfig *config, GError **error);
void s3_account_free(S3Account *account);

typedef struct {
  enum { S3_PUT, S3_GET, S3_DELETE, S3_LIST } verb;
  char *key;            /* in the bucket; LIST: the prefix */
  char *after;          /* LIST; NULL: from the first */
  GBytes *data;         /* PUT; it must outlive the transfer */
  gsize offset, length; /* GET */
} S3Request;

HttpTransfer *s3_send(const S3Account *account, Http *http, const S3Request *request, HttpDone done,
                      gpointer user_data);

/* What an XML response says. */
typedef struct {
  char *code; /* of an error: "NoSuchKey"; else empty */
  gboolean is_listing, is_truncated;
  GPtrArray *keys;
  char *next_marker; /* may be NULL */
} S3Document;

/* A body that is no XML gives an empty document. */
S3Document *s3_parse(GBytes *body);
void s3_document_free(S3Document *document);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(S3Document, s3_document_free)
