/* s3.c - reads the S3 configuration, builds signed requests, and parses XML responses. */
#include "cluster/etcd/client/s3.h"

#include "cluster/etcd/client/secret_file.h"

#include <gio/gio.h>

/* ---- Reading the bucket URL and the credentials ---- */

static const char *from_environment(const char *name) {
  const char *value = g_getenv(name);
  return value != NULL && *value != '\0' ? value : NULL;
}

static gboolean refuse(GError **error, const char *message) {
  g_set_error_literal(error, G_IO_ERROR, G_IO_ERROR_FAILED, message);
  return FALSE;
}

static gboolean read_url(S3Account *account, const char *url, GError **error) {
  g_autoptr(GRegex) form = g_regex_new(
      "^s3\\+(https?://[^/@?#]+/[\\w.-]+)((?:/(?!\\.\\.?(?:/|$))[^/]+)*)/?$", G_REGEX_RAW, 0, NULL);
  g_autoptr(GMatchInfo) match = NULL;
  if (!g_regex_match(form, url, 0, &match))
    return refuse(
        error,
        "s3= must have the form s3+https://HOST/BUCKET[/FOLDER] or s3+http://HOST/BUCKET[/FOLDER]");
  g_autofree char *folder = g_match_info_fetch(match, 2);
  account->url = g_match_info_fetch(match, 1);
  account->folder = *folder != '\0' ? g_strconcat(folder + 1, "/", NULL) : g_strdup("");
  return TRUE;
}

static gboolean read_key_file(S3Account *account, const char *path, GError **error) {
  g_autofree char *text = secret_file_read("s3_key_file", path, error);
  if (text == NULL)
    return FALSE;
  /* A secret may contain spaces and quotes, but it does not begin with a space and is not quoted. */
  if (!g_regex_match_simple("^[^:\"' \\t\\r\\n]+:(?![ \\t]|([\"']).*\\1$)[^\\r\\n]+$",
                            g_strstrip(text), G_REGEX_RAW, 0))
    return refuse(error, "the file given by s3_key_file= must contain one line of the form "
                         "KEY:SECRET, without quotes or spaces around either part");
  const char *colon = strchr(text, ':');
  account->key_id = g_strndup(text, colon - text);
  account->secret = g_strdup(colon + 1);
  return TRUE;
}

static gboolean read_keys(S3Account *account, const char *path, GError **error) {
  if (path != NULL)
    return read_key_file(account, path, error);
  account->key_id = g_strdup(from_environment("AWS_ACCESS_KEY_ID"));
  account->secret = g_strdup(from_environment("AWS_SECRET_ACCESS_KEY"));
  account->session_token = g_strdup(from_environment("AWS_SESSION_TOKEN"));
  if (account->key_id == NULL || account->secret == NULL)
    return refuse(error, "s3= requires credentials; set s3_key_file=, or the environment variables "
                         "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  return TRUE;
}

S3Account *s3_account_new(const QfsEtcdConfig *config, GError **error) {
  S3Account *account = g_new0(S3Account, 1);
  const char *region =
      config->s3_region != NULL ? config->s3_region : from_environment("AWS_REGION");
  account->signing = g_strdup_printf("aws:amz:%s:s3", region != NULL ? region : "us-east-1");
  account->cacert = config->s3_cacert;
  if (!read_url(account, config->s3_url, error) || !read_keys(account, config->s3_key_file, error))
    g_clear_pointer(&account, s3_account_free);
  return account;
}

void s3_account_free(S3Account *account) {
  g_free(account->url);
  g_free(account->folder);
  g_free(account->signing);
  g_free(account->key_id);
  g_free(account->secret);
  g_free(account->session_token);
  g_free(account);
}

/* ---- Building requests ---- */

/* Builds the request URL in canonical form, escaped and with sorted query parameters, because
 * libcurl 7.88 signs the URL exactly as given. */
static char *url_of(const S3Account *account, const S3Request *request) {
  GString *url = g_string_new(account->url);
  if (request->verb != S3_LIST) {
    g_string_append_uri_escaped(g_string_append(url, "/"), request->key, "/", FALSE);
    return g_string_free(url, FALSE);
  }
  if (request->after != NULL)
    g_string_append_uri_escaped(g_string_append(url, "?marker="), request->after, NULL, FALSE);
  g_string_append(url, request->after != NULL ? "&prefix=" : "?prefix=");
  g_string_append_uri_escaped(url, request->key, NULL, FALSE);
  return g_string_free(url, FALSE);
}

static void add_header(struct curl_slist **headers, const char *name, const char *value) {
  g_autofree char *line = g_strconcat(name, ": ", value, NULL);
  *headers = curl_slist_append(*headers, line);
}

/* Attaches the body of a PUT. The object store verifies the body against the signed Content-MD5
 * header, which is cheaper to compute than SHA-256. */
static void add_body(CURL *easy, struct curl_slist **headers, GBytes *body) {
  const gsize size = g_bytes_get_size(body);
  const char *data = size > 0 ? g_bytes_get_data(body, NULL) : "";
  g_autoptr(GChecksum) md5 = g_checksum_new(G_CHECKSUM_MD5);
  guint8 digest[16];
  g_checksum_update(md5, (const guchar *)data, size);
  g_checksum_get_digest(md5, digest, &(gsize){sizeof digest});
  g_autofree char *base64 = g_base64_encode(digest, sizeof digest);
  add_header(headers, "Content-MD5", base64);
  add_header(headers, "Content-Type", "application/octet-stream");
  curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)size);
  curl_easy_setopt(easy, CURLOPT_POSTFIELDS, data);
  /* Do not wait for "100 Continue". Sending an empty "Expect:" header instead would break
   * libcurl's signature. */
  curl_easy_setopt(easy, CURLOPT_EXPECT_100_TIMEOUT_MS, 1L);
}

HttpTransfer *s3_send(const S3Account *account, Http *http, const S3Request *request,
                      gboolean reconnects, HttpDone done, gpointer user_data) {
  static const char *const methods[] = {
      [S3_PUT] = "PUT", [S3_GET] = "GET", [S3_DELETE] = "DELETE", [S3_LIST] = "GET"};
  g_autofree char *url = url_of(account, request);
  CURL *easy = http_prepare(url, account->cacert);
  curl_easy_setopt(easy, CURLOPT_FRESH_CONNECT, (long)reconnects);
  curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, methods[request->verb]);
  curl_easy_setopt(easy, CURLOPT_AWS_SIGV4, account->signing);
  curl_easy_setopt(easy, CURLOPT_USERNAME, account->key_id);
  curl_easy_setopt(easy, CURLOPT_PASSWORD, account->secret);
  struct curl_slist *headers = NULL;
  add_header(&headers, "x-amz-content-sha256", "UNSIGNED-PAYLOAD");
  if (account->session_token != NULL)
    add_header(&headers, "x-amz-security-token", account->session_token);
  if (request->verb == S3_PUT)
    add_body(easy, &headers, request->data);
  if (request->verb == S3_GET) {
    g_autofree char *range = g_strdup_printf(
        "%zu-%zu", request->offset, request->offset + CLAMP(request->length, 1, G_MAXINT32) - 1);
    curl_easy_setopt(easy, CURLOPT_RANGE, range);
  }
  return http_start(http, easy, headers, done, user_data);
}

/* ---- Parsing responses ---- */

static gboolean is_in(GMarkupParseContext *context, const char *parent, const char *name) {
  const GSList *stack = g_markup_parse_context_get_element_stack(context);
  return stack != NULL && stack->next != NULL && g_str_equal(stack->data, name) &&
         g_str_equal(stack->next->data, parent);
}

static void on_text(GMarkupParseContext *context, const char *text, gsize length, gpointer data,
                    GError **error) {
  S3Document *document = data;
  g_autofree char *value = g_strndup(text, length);
  if (is_in(context, "Contents", "Key"))
    g_ptr_array_add(document->keys, g_steal_pointer(&value));
  else if (is_in(context, "ListBucketResult", "IsTruncated"))
    document->is_truncated = g_str_equal(value, "true");
  else if (is_in(context, "ListBucketResult", "NextMarker") && document->next_marker == NULL)
    document->next_marker = g_steal_pointer(&value);
  else if (is_in(context, "Error", "Code") && document->code == NULL)
    document->code = g_strescape(value, NULL);
  else if (is_in(context, "Error", "Message"))
    document->is_over_quota = strstr(value, "quota is reached") != NULL;
}

static void on_end(GMarkupParseContext *context, const char *name, gpointer data, GError **error) {
  ((S3Document *)data)->is_listing = g_str_equal(name, "ListBucketResult");
}

S3Document *s3_parse(GBytes *body) {
  static const GMarkupParser parser = {.end_element = on_end, .text = on_text};
  S3Document *document = g_new0(S3Document, 1);
  document->keys = g_ptr_array_new_with_free_func(g_free);
  g_autoptr(GMarkupParseContext) context = g_markup_parse_context_new(&parser, 0, document, NULL);
  g_markup_parse_context_parse(context, g_bytes_get_data(body, NULL), g_bytes_get_size(body), NULL);
  if (document->code == NULL)
    document->code = g_strdup("");
  return document;
}

void s3_document_free(S3Document *document) {
  g_free(document->code);
  g_ptr_array_unref(document->keys);
  g_free(document->next_marker);
  g_free(document);
}
