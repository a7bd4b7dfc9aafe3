/* grpc.h - gRPC calls on one HTTP/2 connection. Each call sends one request message.
 *
 * All calls started in one iteration of the main loop are sent in one write. The caller is
 * responsible for deadlines. Source: gRPC's PROTOCOL-HTTP2.md.
 *
 * Threading: only the main loop runs callbacks. A callback may call any function here except
 * grpc_channel_free.
 */
#pragma once

#include "cluster/etcd/client/dial.h"

typedef enum {
  GRPC_NOT_SENT = -2, /* A local code, meaning that the server has certainly not seen the call. */
  /* A local code, meaning that the call ended without a status from the server. */
  GRPC_BROKEN = -1,
  GRPC_OK = 0,
  GRPC_INVALID_ARGUMENT = 3,
  GRPC_PERMISSION_DENIED = 7,
  GRPC_UNAUTHENTICATED = 16,
} GrpcCode;

typedef struct {
  GrpcCode code;
  const char *reason; /* A one-line error message. Empty if the code is GRPC_OK. */
  GBytes *message;    /* The response message, if the code is GRPC_OK. */
} GrpcResult;

/* Receives a borrowed result of a gRPC call. Each result ends the call, except for a GRPC_OK
 * result of a streaming call. */
typedef void (*GrpcFunc)(const GrpcResult *result, gpointer user_data);

typedef struct {
  const char *method; /* The method name as a static string, "/package.Service/Method". */
  GBytes *message;
  gboolean is_stream; /* The server may send any number of response messages. */
  GrpcFunc func;
  gpointer user_data;
} GrpcRequest;

typedef struct GrpcChannel GrpcChannel;
typedef struct GrpcCall GrpcCall;

/* Creates a channel that is not connected yet. `dialer` is borrowed. */
GrpcChannel *grpc_channel_new(Dialer *dialer);
/* Frees the channel. All its calls must have ended or been cancelled. */
void grpc_channel_free(GrpcChannel *channel);
/* Starts connecting a closed channel. Calls may be made before the connection is established. */
void grpc_channel_open(GrpcChannel *channel);
/* Closes the channel's connection, and fails its calls with `reason`. */
void grpc_channel_close(GrpcChannel *channel, const char *reason);
/* Returns the reason why the channel is closed, or NULL if it is open. */
const char *grpc_channel_fault(const GrpcChannel *channel);
/* Returns the number of bytes received on the current connection. */
guint64 grpc_channel_received(const GrpcChannel *channel);
/* Answers the server's PING, if one is waiting. A lasting connection needs this at every tick. etcd measures
 * the bandwidth with a PING after each request, unless the previous one is still unanswered. Prompt
 * answers would therefore double the packets that both sides have to process. */
void grpc_channel_answer_ping(GrpcChannel *channel);

/* Starts a gRPC call. `metadata` is a NULL-terminated list of alternating header names and
 * values. All arguments are borrowed. */
GrpcCall *grpc_call(GrpcChannel *channel, const GrpcRequest *request, const char *const *metadata);
/* Cancels and frees a call that has not ended. Its callback is not called again. */
void grpc_cancel(GrpcCall *call);
/* Like grpc_cancel, for a streaming call that has its reply. Tells the server that no more requests
 * follow, because etcd's metrics count a cancelled stream as a failed request. */
void grpc_end_stream(GrpcCall *call);
