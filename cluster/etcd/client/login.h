/* login.h - gRPC calls to one etcd member, with an authentication token if a password is
 * configured.
 *
 * Each member expires tokens independently, so each has its own login. A call whose token etcd
 * rejects had no effect, and is sent once more with a new token. If the login fails, the call
 * ends with GRPC_NOT_SENT. Every call asks the member to reject it while the member has no
 * leader.
 *
 * Threading: one thread makes all calls, and its main loop runs the callbacks.
 */
#pragma once

#include "cluster/etcd/client/grpc.h"

typedef struct Login Login;
typedef struct LoginCall LoginCall;

/* Creates the login state for one channel. All arguments are borrowed. If `user` is NULL, calls
 * are sent without a token. */
Login *login_new(GrpcChannel *channel, const char *user, const char *password);
/* Frees the login state. All calls must have ended or been cancelled. */
void login_free(Login *login);
/* Discards the token, so that the next call logs in again. */
void login_forget(Login *login);

/* These functions start and cancel an authenticated call, like grpc_call and grpc_cancel. */
LoginCall *login_call(Login *login, const GrpcRequest *request);
void login_cancel(LoginCall *call);
/* Ends and frees a streaming call that has received a message; see grpc_end_stream. */
void login_end_stream(LoginCall *call);
