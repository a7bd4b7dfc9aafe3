/* login.h - calls to one member of etcd, with a token where there is a password.
 *
 * A member expires tokens by itself, so each member has its own login. A call that etcd refuses for
 * its token did nothing: it is sent once more, with a new token. A call for which the login fails
 * ends with GRPC_NOT_SENT. Every call asks the member to refuse it while it has no leader.
 */
#pragma once

#include "cluster/etcd/client/grpc.h"

typedef struct Login Login;
typedef struct LoginCall LoginCall;

/* All is borrowed. `user` NULL: calls go without a token. */
Login *login_new(GrpcChannel *channel, const char *user, const char *password);
/* All calls must have ended, or be cancelled. */
void login_free(Login *login);
/* The next call logs in again. */
void login_forget(Login *login);

/* As grpc_call and grpc_cancel. */
LoginCall *login_call(Login *login, const GrpcRequest *request);
void login_cancel(LoginCall *call);

/* The text of `path` without its final newline. Errors name `option`, and never the text. */
char *login_read_secret(const char *option, const char *path, GError **error);
