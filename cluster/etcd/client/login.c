/* login.c - obtains authentication tokens from an etcd member and attaches them to calls. */
#include "cluster/etcd/client/login.h"

#include "cluster/etcd/client/etcd_messages.h"

struct Login {
  GrpcChannel *channel;
  const char *user, *password;
  /* The authentication token. It is NULL before the login, and empty if etcd does not require
   * one. */
  char *token;
  guint generation; /* A counter that identifies the current token. */
  GrpcCall *authenticating;
  GQueue waiting; /* Calls (LoginCall) that are waiting for a token. */
};

struct LoginCall {
  Login *login;
  GrpcRequest request;
  GrpcCall *sent; /* The gRPC call in flight, or NULL while this call waits for a token. */
  guint generation;
  gboolean is_repeat;
};

static void start(LoginCall *call);

static void call_free(LoginCall *call) {
  g_bytes_unref(call->request.message);
  g_free(call);
}

static void finish(LoginCall *call, const GrpcResult *result) {
  call->request.func(result, call->request.user_data);
  call_free(call);
}

static GrpcCall *send_request(Login *login, const GrpcRequest *request) {
  const gboolean has_token = login->token != NULL && *login->token != '\0';
  const char *const metadata[] = {"hasleader", "true", has_token ? "token" : NULL, login->token,
                                  NULL};
  return grpc_call(login->channel, request, metadata);
}

static void on_result(const GrpcResult *result, gpointer data) {
  LoginCall *call = data;
  if (call->request.is_stream && result->code == GRPC_OK) {
    call->request.func(result, call->request.user_data);
    return;
  }
  call->sent = NULL;
  if (call->login->user == NULL || call->is_repeat || !rpc_wants_login(result)) {
    finish(call, result);
    return;
  }
  if (call->generation == call->login->generation)
    login_forget(call->login);
  call->is_repeat = TRUE;
  start(call);
}

static void on_token(const GrpcResult *result, gpointer data) {
  Login *login = data;
  RPC_AUTO Pb__AuthenticateResponse *response =
      rpc_unpack(&pb__authenticate_response__descriptor, result);
  login->authenticating = NULL;
  login->generation++;
  if (response != NULL || strstr(result->reason, "authentication is not enabled") != NULL)
    login->token = g_strdup(response != NULL ? response->token : "");
  const GrpcResult failure = {GRPC_NOT_SENT,
                              result->code == GRPC_OK ? ETCD_MALFORMED : result->reason, NULL};
  /* A callback may begin another login. The remaining calls then wait for the new login. */
  while (login->authenticating == NULL && login->waiting.length > 0) {
    LoginCall *call = g_queue_pop_head(&login->waiting);
    if (login->token != NULL)
      start(call);
    else
      finish(call, &failure);
  }
}

static void authenticate(Login *login) {
  Pb__AuthenticateRequest request = PB__AUTHENTICATE_REQUEST__INIT;
  request.name = (char *)login->user;
  request.password = (char *)login->password;
  g_autoptr(GBytes) message = rpc_pack(&request.base);
  login->authenticating = send_request(
      login, &(GrpcRequest){ETCD_METHOD("Auth/Authenticate"), message, FALSE, on_token, login});
}

static void start(LoginCall *call) {
  Login *login = call->login;
  if (login->user != NULL && login->token == NULL) {
    g_queue_push_tail(&login->waiting, call);
    if (login->authenticating == NULL)
      authenticate(login);
    return;
  }
  GrpcRequest request = call->request;
  request.func = on_result;
  request.user_data = call;
  call->generation = login->generation;
  call->sent = send_request(login, &request);
}

LoginCall *login_call(Login *login, const GrpcRequest *request) {
  LoginCall *call = g_new(LoginCall, 1);
  *call = (LoginCall){.login = login, .request = *request};
  g_bytes_ref(request->message);
  start(call);
  return call;
}

void login_end_stream(LoginCall *call) {
  grpc_end_stream(call->sent);
  call_free(call);
}

void login_cancel(LoginCall *call) {
  Login *login = call->login;
  if (call->sent != NULL)
    grpc_cancel(call->sent);
  else if (g_queue_remove(&login->waiting, call) && login->waiting.length == 0)
    g_clear_pointer(&login->authenticating, grpc_cancel);
  call_free(call);
}

void login_forget(Login *login) {
  g_clear_pointer(&login->token, g_free);
}

Login *login_new(GrpcChannel *channel, const char *user, const char *password) {
  Login *login = g_new(Login, 1);
  *login = (Login){.channel = channel, .user = user, .password = password};
  return login;
}

void login_free(Login *login) {
  g_assert(login->authenticating == NULL);
  g_free(login->token);
  g_free(login);
}
