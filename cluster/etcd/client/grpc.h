/* grpc.h - gRPC calls on one HTTP/2 connection. A call sends one message.
 *
 * The calls of one turn of the main loop go out in one write. Only the main loop runs callbacks,
 * and they may call anything here but grpc_channel_free. The caller keeps the deadlines.
 * Source: gRPC's PROTOCOL-HTTP2.md.
 */
#pragma once

#include "cluster/etcd/client/dial.h"

typedef enum {
  GRPC_NOT_SENT = -2, /* our own: the server has certainly not seen the call */
  GRPC_BROKEN = -1,   /* our own: the call ended without a status */
  GRPC_OK = 0,
  GRPC_INVALID_ARGUMENT = 3,
  GRPC_PERMISSION_DENIED = 7,
  GRPC_UNAUTHENTICATED = 16,
} GrpcCode;

typedef struct {
  GrpcCode code;
  const char *reason; /* one line; empty with GRPC_OK */
  GBytes *message;    /* with GRPC_OK */
} GrpcResult;

/* The result is borrowed. It ends the call, unless it is GRPC_OK and the call is a stream. */
typedef void (*GrpcFunc)(const GrpcResult *result, gpointer user_data);

typedef struct {
  const char *method; /* "/package.Service/Method"; static */
  GBytes *message;
  gboolean is_stream; /* the server sends any number of messages */
  GrpcFunc func;
  gpointer user_data;
} GrpcRequest;

typedef struct GrpcChannel GrpcChannel;
typedef struct GrpcCall GrpcCall;

/* The channel begins closed. `dialer` is borrowed. */
GrpcChannel *grpc_channel_new(Dialer *dialer);
/* All calls must have ended, or be cancelled. */
void grpc_channel_free(GrpcChannel *channel);
/* Begins to connect a closed channel. Calls may follow at once. */
void grpc_channel_open(GrpcChannel *channel);
/* Its calls end with `reason`. */
void grpc_channel_close(GrpcChannel *channel, const char *reason);
/* Why it is closed; NULL: it is open. */
const char *grpc_channel_fault(const GrpcChannel *channel);
/* Bytes that the present connection has brought. */
guint64 grpc_channel_received(const GrpcChannel *channel);

/* `metadata`: name, value, ..., NULL. All arguments are borrowed. */
GrpcCall *grpc_call(GrpcChannel *channel, const GrpcRequest *request, const char *const *metadata);
/* Frees a call that has not ended. Its function is not called any more. */
void grpc_cancel(GrpcCall *call);
