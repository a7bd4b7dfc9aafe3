/* dial.c - parses endpoints, loads certificates, and makes TCP and TLS connections
 * asynchronously. */
#include "cluster/etcd/client/dial.h"

#include <gio/gnetworking.h>

#define DEFAULT_PORT 2379

struct Dialer {
  const QfsEtcdConfig *config;
  GUri *uri;
  char *authority;
  GTlsDatabase *authorities; /* The trusted CA certificates, or NULL to use the system's. */
  GTlsCertificate *identity; /* The client certificate, or NULL if there is none. */
};

typedef struct {
  Dialer *dialer; /* The dialer may already be freed once the attempt is cancelled. */
  GCancellable *cancellable;
  /* The address is created for each attempt, because it caches the result of name resolution. */
  GSocketConnectable *address;
  GIOStream *stream;
  GSocket *socket;
  GTlsCertificateFlags flaws;
  DialDone done;
  gpointer user_data;
} Attempt;

static _Thread_local guint attempts;

const char *dialer_scheme(const Dialer *dialer) {
  return g_uri_get_scheme(dialer->uri);
}

const char *dialer_authority(const Dialer *dialer) {
  return dialer->authority;
}

static gboolean uses_tls(const Dialer *dialer) {
  return g_str_equal(dialer_scheme(dialer), "https");
}

static GTlsDatabase *read_authorities(const char *path, GError **error) {
  /* Parse the CA file here to report errors. GLib's TLS database reads the file lazily and does
   * not report them. */
  g_autoptr(GError) failure = NULL;
  g_autolist(GTlsCertificate) all = g_tls_certificate_list_new_from_file(path, &failure);
  if (all == NULL) {
    g_set_error(error, G_IO_ERROR, G_IO_ERROR_FAILED, "cannot load cacert=%s: %s", path,
                failure != NULL ? failure->message : "the file contains no PEM certificate");
    return NULL;
  }
  g_autofree char *absolute = g_canonicalize_filename(path, NULL);
  return g_tls_file_database_new(absolute, error);
}

/* Loads the CA and client certificates. On failure the dialer keeps its previous certificates. */
static gboolean read_certificates(Dialer *dialer, GError **error) {
  const QfsEtcdConfig *config = dialer->config;
  if (!g_tls_backend_supports_tls(g_tls_backend_get_default())) {
    g_set_error(
        error, G_IO_ERROR, G_IO_ERROR_FAILED,
        "https:// endpoints require GLib's TLS support; install the package glib-networking");
    return FALSE;
  }
  g_autoptr(GTlsDatabase) authorities = NULL;
  if (config->cacert != NULL && (authorities = read_authorities(config->cacert, error)) == NULL)
    return FALSE;
  g_autoptr(GTlsCertificate) identity = NULL;
  const char *key = config->key != NULL ? config->key : config->cert;
  if (config->cert != NULL &&
      (identity = g_tls_certificate_new_from_files(config->cert, key, error)) == NULL) {
    g_prefix_error(error, "cannot load cert=%s, key=%s: ", config->cert, key);
    return FALSE;
  }
  g_set_object(&dialer->authorities, authorities);
  g_set_object(&dialer->identity, identity);
  return TRUE;
}

static gboolean is_endpoint(GUri *uri) {
  const char *const schemes[] = {"http", "https", NULL};
  return uri != NULL && g_strv_contains(schemes, g_uri_get_scheme(uri)) &&
         g_uri_get_host(uri) != NULL && g_uri_get_userinfo(uri) == NULL &&
         strlen(g_uri_get_path(uri)) <= 1;
}

Dialer *dialer_new(const char *endpoint, const QfsEtcdConfig *config, GError **error) {
  g_autoptr(GUri) uri = g_uri_parse(endpoint, G_URI_FLAGS_NONE, NULL);
  if (!is_endpoint(uri)) {
    g_set_error(error, G_IO_ERROR, G_IO_ERROR_FAILED,
                "an endpoint must be http://HOST:PORT or https://HOST:PORT");
    return NULL;
  }
  Dialer *dialer = g_new0(Dialer, 1);
  dialer->config = config;
  dialer->uri = g_uri_ref(uri);
  const char *host = g_uri_get_host(uri);
  dialer->authority = g_strdup_printf(strchr(host, ':') != NULL ? "[%s]:%d" : "%s:%d", host,
                                      g_uri_get_port(uri) > 0 ? g_uri_get_port(uri) : DEFAULT_PORT);
  if (uses_tls(dialer) && !read_certificates(dialer, error))
    g_clear_pointer(&dialer, dialer_free);
  return dialer;
}

void dialer_free(Dialer *dialer) {
  g_uri_unref(dialer->uri);
  g_free(dialer->authority);
  g_clear_object(&dialer->authorities);
  g_clear_object(&dialer->identity);
  g_free(dialer);
}

static const char *explain(const Attempt *attempt, const GError *error) {
  if (attempt->flaws & G_TLS_CERTIFICATE_UNKNOWN_CA)
    return "the server's certificate is not signed by a trusted certificate authority (check "
           "cacert=)";
  if (attempt->flaws & G_TLS_CERTIFICATE_BAD_IDENTITY)
    return "the server's certificate was issued for a different host name";
  if (attempt->flaws & (G_TLS_CERTIFICATE_EXPIRED | G_TLS_CERTIFICATE_NOT_ACTIVATED))
    return "the server's certificate has expired or is not yet valid";
  if (g_error_matches(error, G_IO_ERROR, G_IO_ERROR_CONNECTION_REFUSED))
    return "connection refused";
  if (g_error_matches(error, G_TLS_ERROR, G_TLS_ERROR_CERTIFICATE_REQUIRED))
    return "the server requires a client certificate that it trusts (check cert= and key=)";
  if (g_error_matches(error, G_TLS_ERROR, G_TLS_ERROR_NOT_TLS) ||
      g_error_matches(error, G_TLS_ERROR, G_TLS_ERROR_EOF) ||
      g_error_matches(error, G_IO_ERROR, G_IO_ERROR_BROKEN_PIPE))
    return "the server aborted the TLS handshake; either it does not use TLS or it does not trust "
           "the client certificate (check cert= and key=)";
  return error->message;
}

static void finish(Attempt *attempt, const GError *error) {
  if (!g_cancellable_is_cancelled(attempt->cancellable)) {
    if (error != NULL)
      attempt->done(NULL, NULL, explain(attempt, error), attempt->user_data);
    else
      attempt->done(g_steal_pointer(&attempt->stream), attempt->socket, NULL, attempt->user_data);
  }
  g_clear_object(&attempt->stream);
  g_object_unref(attempt->address);
  g_object_unref(attempt->cancellable);
  g_free(attempt);
  attempts--;
}

static gboolean on_bad_certificate(GTlsConnection *tls, GTlsCertificate *certificate,
                                   GTlsCertificateFlags flaws, gpointer data) {
  ((Attempt *)data)->flaws = flaws;
  return FALSE;
}

static void on_handshake(GObject *tls, GAsyncResult *result, gpointer attempt) {
  g_autoptr(GError) error = NULL;
  g_tls_connection_handshake_finish(G_TLS_CONNECTION(tls), result, &error);
  g_signal_handlers_disconnect_by_data(tls, attempt);
  finish(attempt, error);
}

static void start_tls(Attempt *attempt) {
  g_autoptr(GError) error = NULL;
  g_autoptr(GIOStream) plain = attempt->stream;
  attempt->stream = g_tls_client_connection_new(plain, attempt->address, &error);
  if (attempt->stream == NULL) {
    finish(attempt, error);
    return;
  }
  GTlsConnection *tls = G_TLS_CONNECTION(attempt->stream);
  read_certificates(attempt->dialer, NULL); /* The certificates may have been renewed. */
  if (attempt->dialer->authorities != NULL)
    g_tls_connection_set_database(tls, attempt->dialer->authorities);
  if (attempt->dialer->identity != NULL)
    g_tls_connection_set_certificate(tls, attempt->dialer->identity);
  g_tls_connection_set_advertised_protocols(tls, (const char *const[]){"h2", NULL});
  g_signal_connect(tls, "accept-certificate", G_CALLBACK(on_bad_certificate), attempt);
  g_tls_connection_handshake_async(tls, G_PRIORITY_DEFAULT, attempt->cancellable, on_handshake,
                                   attempt);
}

static void on_connected(GObject *client, GAsyncResult *result, gpointer data) {
  Attempt *attempt = data;
  g_autoptr(GError) error = NULL;
  GSocketConnection *tcp = g_socket_client_connect_finish(G_SOCKET_CLIENT(client), result, &error);
  attempt->stream = G_IO_STREAM(tcp);
  if (tcp == NULL || g_cancellable_is_cancelled(attempt->cancellable)) {
    finish(attempt, error);
    return;
  }
  attempt->socket = g_socket_connection_get_socket(tcp);
  g_socket_set_option(attempt->socket, IPPROTO_TCP, TCP_NODELAY, 1, NULL);
  if (uses_tls(attempt->dialer))
    start_tls(attempt);
  else
    finish(attempt, NULL);
}

void dialer_dial(Dialer *dialer, GCancellable *cancellable, DialDone done, gpointer user_data) {
  Attempt *attempt = g_new(Attempt, 1);
  *attempt = (Attempt){.dialer = dialer,
                       .cancellable = g_object_ref(cancellable),
                       .address = g_network_address_parse(dialer->authority, 0, NULL),
                       .done = done,
                       .user_data = user_data};
  attempts++;
  g_autoptr(GSocketClient) client = g_socket_client_new();
  g_socket_client_set_enable_proxy(client, FALSE);
  g_socket_client_connect_async(client, attempt->address, cancellable, on_connected, attempt);
}

void dialer_drain(void) {
  while (attempts > 0)
    g_main_context_iteration(g_main_context_get_thread_default(), TRUE);
}
