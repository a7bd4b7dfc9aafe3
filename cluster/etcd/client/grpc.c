/* grpc.c - a gRPC client on top of nghttp2. The nghttp2 callbacks only queue results, and the
 * main loop's dispatch function delivers them. */
#include "cluster/etcd/client/grpc.h"

#include <nghttp2/nghttp2.h>

#define PREFIX_SIZE 5 /* Each gRPC message starts with a compression flag and a 4-byte length. */
#define WINDOW_SIZE (64 << 20)
#define BUFFER_SIZE (64 << 10)

struct GrpcChannel {
  GSource source;
  Dialer *dialer;
  char *fault;
  nghttp2_session *session; /* The HTTP/2 session, or NULL while the channel is closed. */
  GCancellable *dialing;
  GIOStream *stream; /* The connection, or NULL while the channel is closed or still connecting. */
  GSocket *socket;
  gpointer poll_tag;
  GHashTable *calls; /* The active calls, indexed by HTTP/2 stream ID. */
  GQueue ready;      /* Calls that have results to deliver to their callbacks. */
  GByteArray *out;
  gsize out_written;
  gboolean wants_flush, is_blocked;
  guint64 received;
  gboolean has_ping; /* The server has sent a PING with the data `ping`, and awaits the answer. */
  guint8 ping[8];
};

struct GrpcCall {
  GrpcChannel *channel;
  GrpcRequest request; /* The request, whose message includes the gRPC length prefix. */
  gint32 id;           /* The HTTP/2 stream ID, or 0 once the stream has ended. */
  gsize sent;
  GByteArray *in;  /* The bytes received so far of an incomplete message. */
  GQueue messages; /* Complete messages (GBytes) that await delivery. */
  GrpcCode code;
  char *reason;
  /* Link in the channel's queue of calls with results. Its data is NULL while the call is not
   * queued. */
  GList ready_link;
};

/* ---- Ending calls and delivering results ---- */

static GrpcCall *find_call(GrpcChannel *channel, gint32 id) {
  return g_hash_table_lookup(channel->calls, GINT_TO_POINTER(id));
}

static void set_ready(GrpcCall *call, gboolean is_ready) {
  if (is_ready && call->ready_link.data == NULL)
    g_queue_push_tail_link(&call->channel->ready, &call->ready_link);
  else if (!is_ready && call->ready_link.data != NULL)
    g_queue_unlink(&call->channel->ready, &call->ready_link);
  call->ready_link.data = is_ready ? call : NULL;
}

static void forget_stream(GrpcCall *call) {
  g_hash_table_remove(call->channel->calls, GINT_TO_POINTER(call->id));
  call->id = 0;
}

/* Ends a call. `code` and `reason` are used only if the server has not sent its own status. */
static void end_call(GrpcCall *call, GrpcCode code, const char *reason) {
  if (call->code == GRPC_BROKEN)
    call->code = code;
  if (call->reason == NULL)
    call->reason = g_strdup(reason);
  forget_stream(call);
  set_ready(call, TRUE);
}

static void reset_stream(GrpcCall *call) {
  nghttp2_submit_rst_stream(call->channel->session, NGHTTP2_FLAG_NONE, call->id, NGHTTP2_CANCEL);
  call->channel->wants_flush = TRUE;
}

void grpc_cancel(GrpcCall *call) {
  if (call->id != 0) {
    reset_stream(call);
    forget_stream(call);
  }
  set_ready(call, FALSE);
  g_bytes_unref(call->request.message);
  g_byte_array_unref(call->in);
  g_queue_clear_full(&call->messages, (GDestroyNotify)g_bytes_unref);
  g_free(call->reason);
  g_free(call);
}

static ssize_t on_end_wanted(nghttp2_session *session, int32_t id, uint8_t *buffer, size_t length,
                             uint32_t *flags, nghttp2_data_source *source, void *channel) {
  *flags |= NGHTTP2_DATA_FLAG_EOF;
  return 0;
}

void grpc_end_stream(GrpcCall *call) {
  const nghttp2_data_provider end = {.read_callback = on_end_wanted};
  if (call->id != 0 &&
      nghttp2_submit_data(call->channel->session, NGHTTP2_FLAG_END_STREAM, call->id, &end) == 0) {
    call->channel->wants_flush = TRUE;
    forget_stream(call);
  }
  grpc_cancel(call);
}

static void deliver(GrpcCall *call) {
  const GrpcRequest request = call->request;
  g_autoptr(GBytes) message = g_queue_pop_head(&call->messages);
  g_autofree char *reason = NULL;
  GrpcResult result = {GRPC_OK, "", message};
  if (request.is_stream && message != NULL) {
    set_ready(call, call->id == 0 || call->messages.length > 0);
  } else {
    reason = g_steal_pointer(&call->reason);
    if (call->code != GRPC_OK || message == NULL)
      result = (GrpcResult){call->code == GRPC_OK ? GRPC_BROKEN : call->code, reason, NULL};
    grpc_cancel(call);
  }
  request.func(&result, request.user_data);
}

/* ---- Callbacks for nghttp2 ---- */

static ssize_t on_body_wanted(nghttp2_session *session, int32_t id, uint8_t *buffer, size_t length,
                              uint32_t *flags, nghttp2_data_source *source, void *channel) {
  GrpcCall *call = find_call(channel, id);
  if (call == NULL)
    return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
  gsize size;
  const guint8 *body = g_bytes_get_data(call->request.message, &size);
  length = MIN(length, size - call->sent);
  memcpy(buffer, body + call->sent, length);
  call->sent += length;
  if (call->sent == size)
    *flags |=
        NGHTTP2_DATA_FLAG_EOF | (call->request.is_stream ? NGHTTP2_DATA_FLAG_NO_END_STREAM : 0);
  return (ssize_t)length;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *channel) {
  GrpcCall *call = find_call(channel, frame->hd.stream_id);
  guint64 code;
  if (call == NULL)
    return 0;
  if (g_str_equal(name, "grpc-status") &&
      g_ascii_string_to_unsigned((const char *)value, 10, 0, GRPC_UNAUTHENTICATED, &code, NULL))
    call->code = (GrpcCode)code;
  if (g_str_equal(name, "grpc-message") && value_len > 0 && call->reason == NULL) {
    g_autofree char *text = g_uri_unescape_string((const char *)value, NULL);
    call->reason = g_strescape(text != NULL ? text : (const char *)value, "\"");
  }
  return 0;
}

/* Returns the total size, including the length prefix, of the message that starts in `in`. While
 * the prefix is incomplete, returns the size of the prefix. */
static gsize expected_size(const GByteArray *in) {
  guint32 length = 0;
  if (in->len >= PREFIX_SIZE)
    memcpy(&length, in->data + 1, sizeof length);
  return PREFIX_SIZE + (gsize)GUINT32_FROM_BE(length);
}

static void take_message(GrpcCall *call) {
  const gsize length = call->in->len - PREFIX_SIZE;
  g_autoptr(GBytes) whole = g_byte_array_free_to_bytes(call->in);
  call->in = g_byte_array_new();
  g_queue_push_tail(&call->messages, g_bytes_new_from_bytes(whole, PREFIX_SIZE, length));
  if (call->request.is_stream)
    set_ready(call, TRUE);
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t length, void *channel) {
  GrpcCall *call = find_call(channel, id);
  while (call != NULL && length > 0) {
    const gsize n = MIN(length, expected_size(call->in) - call->in->len);
    g_byte_array_append(call->in, data, n);
    data += n;
    length -= n;
    if (call->in->data[0] != 0 || expected_size(call->in) > G_MAXINT32)
      return NGHTTP2_ERR_CALLBACK_FAILURE;
    if (call->in->len == expected_size(call->in))
      take_message(call);
  }
  return 0;
}

void grpc_channel_answer_ping(GrpcChannel *channel) {
  if (!channel->has_ping)
    return;
  nghttp2_submit_ping(channel->session, NGHTTP2_FLAG_ACK, channel->ping);
  channel->has_ping = FALSE;
  channel->wants_flush = TRUE;
}

static void hold_ping(GrpcChannel *channel, const nghttp2_ping *ping) {
  grpc_channel_answer_ping(channel);
  memcpy(channel->ping, ping->opaque_data, sizeof channel->ping);
  channel->has_ping = TRUE;
}

/* Holds a PING back for grpc_channel_answer_ping. Resets an HTTP/2 stream if the server ends its half
 * while the client's half is still open. */
static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *channel) {
  if (frame->hd.type == NGHTTP2_PING && !(frame->hd.flags & NGHTTP2_FLAG_ACK))
    hold_ping(channel, &frame->ping);
  GrpcCall *call = find_call(channel, frame->hd.stream_id);
  if (call != NULL && nghttp2_session_get_stream_local_close(session, call->id) == 0 &&
      frame->hd.type == NGHTTP2_HEADERS && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM))
    reset_stream(call);
  return 0;
}

static int on_stream_closed(nghttp2_session *session, int32_t id, uint32_t error, void *channel) {
  GrpcCall *call = find_call(channel, id);
  if (call != NULL)
    end_call(call, GRPC_BROKEN, "the server ended the request without a reply");
  return 0;
}

/* ---- Managing the connection ---- */

void grpc_channel_close(GrpcChannel *channel, const char *reason) {
  if (channel->session == NULL)
    return;
  channel->fault = g_strdup(reason);
  g_autoptr(GList) calls = g_hash_table_get_values(channel->calls);
  for (GList *link = calls; link != NULL; link = link->next) {
    GrpcCall *call = link->data;
    end_call(call, call->sent == 0 ? GRPC_NOT_SENT : GRPC_BROKEN, reason);
  }
  g_clear_pointer(&channel->session, nghttp2_session_del);
  g_cancellable_cancel(channel->dialing);
  g_clear_object(&channel->dialing);
  if (channel->stream != NULL) {
    g_source_remove_unix_fd(&channel->source, channel->poll_tag);
    /* Shut the socket down first, or closing the TLS stream may block. */
    g_socket_shutdown(channel->socket, TRUE, TRUE, NULL);
    g_clear_object(&channel->stream);
  }
  g_byte_array_set_size(channel->out, 0);
  channel->out_written = channel->received = 0;
  channel->is_blocked = channel->has_ping = FALSE;
}

/* Closes the channel after an I/O error, or at end of input if `error` is NULL. A connection
 * that has delivered no data gets a different message, because TLS 1.3 rejects a client
 * certificate only after the handshake. */
static void lose_connection(GrpcChannel *channel, const GError *error) {
  if (channel->received > 0)
    grpc_channel_close(channel,
                       error != NULL ? error->message : "the server closed the connection");
  else if (G_IS_TLS_CONNECTION(channel->stream))
    grpc_channel_close(channel,
                       "the server closed the connection immediately; it may require a trusted "
                       "client certificate and the matching private key (check cert= and key=)");
  else
    grpc_channel_close(channel,
                       "the server closed the connection immediately; it may require https://");
}

static void receive(GrpcChannel *channel) {
  GPollableInputStream *in = G_POLLABLE_INPUT_STREAM(g_io_stream_get_input_stream(channel->stream));
  guint8 buffer[BUFFER_SIZE];
  do {
    g_autoptr(GError) error = NULL;
    const gssize n =
        g_pollable_input_stream_read_nonblocking(in, buffer, sizeof buffer, NULL, &error);
    if (g_error_matches(error, G_IO_ERROR, G_IO_ERROR_WOULD_BLOCK))
      return;
    channel->received += MAX(n, 0);
    if (n <= 0)
      lose_connection(channel, error);
    else if (nghttp2_session_mem_recv(channel->session, buffer, n) < 0)
      grpc_channel_close(channel, "the server's reply is not valid gRPC");
    /* TLS may buffer bytes that poll does not report. */
  } while (G_IS_TLS_CONNECTION(channel->stream));
}

/* Refills the output buffer once it is fully written, and returns TRUE if there are bytes to
 * write. After a write that would block, TLS requires the same bytes to be offered again. */
static gboolean fill_out(GrpcChannel *channel) {
  if (channel->out_written < channel->out->len)
    return TRUE;
  g_byte_array_set_size(channel->out, 0);
  channel->out_written = 0;
  const guint8 *data;
  ssize_t n = 0;
  while (channel->out->len < BUFFER_SIZE &&
         (n = nghttp2_session_mem_send(channel->session, &data)) > 0)
    g_byte_array_append(channel->out, data, n);
  if (n < 0 || !nghttp2_session_check_request_allowed(channel->session))
    grpc_channel_close(channel, "the server is shutting down or does not support gRPC");
  return channel->out->len > 0;
}

static void flush(GrpcChannel *channel) {
  GPollableOutputStream *out =
      G_POLLABLE_OUTPUT_STREAM(g_io_stream_get_output_stream(channel->stream));
  g_autoptr(GError) error = NULL;
  while (error == NULL && fill_out(channel)) {
    const gssize n = g_pollable_output_stream_write_nonblocking(
        out, channel->out->data + channel->out_written, channel->out->len - channel->out_written,
        NULL, &error);
    channel->out_written += MAX(n, 0);
  }
  const gboolean is_blocked = g_error_matches(error, G_IO_ERROR, G_IO_ERROR_WOULD_BLOCK);
  if (error != NULL && !is_blocked)
    lose_connection(channel, error);
  if (is_blocked != channel->is_blocked)
    g_source_modify_unix_fd(&channel->source, channel->poll_tag,
                            G_IO_IN | (is_blocked ? G_IO_OUT : 0));
  channel->is_blocked = is_blocked;
}

static gboolean prepare(GSource *source, int *timeout_ms) {
  const GrpcChannel *channel = (GrpcChannel *)source;
  return channel->wants_flush || channel->ready.length > 0;
}

static gboolean dispatch(GSource *source, GSourceFunc unused, gpointer user_data) {
  GrpcChannel *channel = (GrpcChannel *)source;
  if (channel->stream != NULL && (g_source_query_unix_fd(source, channel->poll_tag) & ~G_IO_OUT))
    receive(channel);
  while (channel->ready.length > 0)
    deliver(g_queue_peek_head(&channel->ready));
  channel->wants_flush = FALSE;
  if (channel->stream != NULL)
    flush(channel);
  return G_SOURCE_CONTINUE;
}

static void on_dialed(GIOStream *stream, GSocket *socket, const char *fault, gpointer data) {
  GrpcChannel *channel = data;
  g_clear_object(&channel->dialing);
  if (fault != NULL) {
    grpc_channel_close(channel, fault);
    return;
  }
  channel->stream = stream;
  channel->socket = socket;
  channel->poll_tag = g_source_add_unix_fd(&channel->source, g_socket_get_fd(socket), G_IO_IN);
  channel->wants_flush = TRUE;
}

void grpc_channel_open(GrpcChannel *channel) {
  g_assert(channel->session == NULL);
  nghttp2_session_callbacks *callbacks;
  nghttp2_option *options;
  if (nghttp2_session_callbacks_new(&callbacks) != 0 || nghttp2_option_new(&options) != 0)
    g_error("out of memory");
  nghttp2_option_set_no_auto_ping_ack(options, 1);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
  nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_closed);
  if (nghttp2_session_client_new2(&channel->session, callbacks, channel, options) != 0)
    g_error("out of memory");
  nghttp2_session_callbacks_del(callbacks);
  nghttp2_option_del(options);
  const nghttp2_settings_entry settings[] = {{NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
                                             {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_SIZE}};
  nghttp2_submit_settings(channel->session, NGHTTP2_FLAG_NONE, settings, G_N_ELEMENTS(settings));
  nghttp2_session_set_local_window_size(channel->session, NGHTTP2_FLAG_NONE, 0, WINDOW_SIZE);
  g_clear_pointer(&channel->fault, g_free);
  channel->dialing = g_cancellable_new();
  dialer_dial(channel->dialer, channel->dialing, on_dialed, channel);
}

GrpcChannel *grpc_channel_new(Dialer *dialer) {
  static GSourceFuncs funcs = {.prepare = prepare, .dispatch = dispatch};
  GrpcChannel *channel = (GrpcChannel *)g_source_new(&funcs, sizeof *channel);
  channel->dialer = dialer;
  channel->fault = g_strdup("not connected");
  channel->calls = g_hash_table_new(NULL, NULL);
  channel->out = g_byte_array_new();
  /* Allow recursion, because GLib otherwise removes the socket from its poll set during each
   * dispatch, which causes a needless wakeup. */
  g_source_set_can_recurse(&channel->source, TRUE);
  g_source_attach(&channel->source, g_main_context_get_thread_default());
  return channel;
}

void grpc_channel_free(GrpcChannel *channel) {
  grpc_channel_close(channel, "closed");
  g_assert(channel->ready.length == 0);
  g_free(channel->fault);
  g_hash_table_unref(channel->calls);
  g_byte_array_unref(channel->out);
  g_source_destroy(&channel->source);
  g_source_unref(&channel->source);
}

const char *grpc_channel_fault(const GrpcChannel *channel) {
  return channel->fault;
}

guint64 grpc_channel_received(const GrpcChannel *channel) {
  return channel->received;
}

/* ---- Starting a call ---- */

static GBytes *with_prefix(GBytes *message) {
  const gsize size = g_bytes_get_size(message);
  const guint8 prefix[PREFIX_SIZE] = {0, size >> 24, size >> 16, size >> 8, size};
  GByteArray *whole = g_byte_array_sized_new(PREFIX_SIZE + size);
  g_byte_array_append(whole, prefix, PREFIX_SIZE);
  g_byte_array_append(whole, g_bytes_get_data(message, NULL), size);
  return g_byte_array_free_to_bytes(whole);
}

static void add_header(GArray *headers, const char *name, const char *value) {
  const nghttp2_nv header = {(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
  g_array_append_val(headers, header);
}

static gint32 open_stream(GrpcChannel *channel, const char *method, const char *const *metadata) {
  g_autoptr(GArray) headers = g_array_sized_new(FALSE, FALSE, sizeof(nghttp2_nv), 8);
  add_header(headers, ":method", "POST");
  add_header(headers, ":scheme", dialer_scheme(channel->dialer));
  add_header(headers, ":authority", dialer_authority(channel->dialer));
  add_header(headers, ":path", method);
  add_header(headers, "content-type", "application/grpc");
  add_header(headers, "te", "trailers");
  for (; *metadata != NULL; metadata += 2)
    add_header(headers, metadata[0], metadata[1]);
  const nghttp2_data_provider body = {.read_callback = on_body_wanted};
  const gint32 id = nghttp2_submit_request(channel->session, NULL, (nghttp2_nv *)headers->data,
                                           headers->len, &body, NULL);
  if (id < 0)
    grpc_channel_close(channel, nghttp2_strerror(id));
  return MAX(id, 0);
}

GrpcCall *grpc_call(GrpcChannel *channel, const GrpcRequest *request, const char *const *metadata) {
  GrpcCall *call = g_new(GrpcCall, 1);
  *call = (GrpcCall){
      .channel = channel, .request = *request, .in = g_byte_array_new(), .code = GRPC_BROKEN};
  call->request.message = with_prefix(request->message);
  if (channel->session != NULL)
    call->id = open_stream(channel, request->method, metadata);
  if (call->id == 0)
    end_call(call, GRPC_NOT_SENT, channel->fault);
  else
    g_hash_table_insert(channel->calls, GINT_TO_POINTER(call->id), call);
  channel->wants_flush = TRUE;
  return call;
}
