/* measure.h - the interface through which the benchmark drives any kind of store.
 *
 * A Target implements one kind of store. Each connection is used by one thread, and all calls
 * block. Keys are short names without '/'. A function that fails returns FALSE, NULL or a
 * negative number, and either sets errno or prints a message on standard error. The caller
 * discards a measurement that had failures.
 */
#pragma once

#include <glib.h>

typedef struct {
  const char *name;
  /* Initialises the target once per process, before the first connection. It may be NULL.
   * `where` is the text that follows "name:" on the command line. */
  gboolean (*start)(const char *where);
  void (*stop)(void);
  gpointer (*connect)(const char *where);
  void (*disconnect)(gpointer connection);
  /* Creates or replaces a value. If `durable` is set and the store lets the client choose, the
   * value is on stable storage when the call returns. */
  gboolean (*put)(gpointer connection, const char *key, const char *value, gsize size,
                  gboolean durable);
  /* Reads a value into `buffer` and returns its size. Returns -1 if the key does not exist, and
   * -2 on any other failure. */
  gssize (*get)(gpointer connection, const char *key, char *buffer, gsize space);
  gboolean (*remove)(gpointer connection, const char *key);
  /* Each of the remaining functions is NULL if the store does not support the operation. */
  gboolean (*append)(gpointer connection, const char *key, const char *value, gsize size);
  gboolean (*stat)(gpointer connection, const char *key);
  gboolean (*rename)(gpointer connection, const char *key, const char *to);
  /* Creates `to` as a hard link to `key`. */
  gboolean (*link)(gpointer connection, const char *key, const char *to);
  /* Opens `key`. Each later call of `read_open` reads the whole value of that key. */
  gboolean (*open)(gpointer connection, const char *key);
  gssize (*read_open)(gpointer connection, char *buffer, gsize space);
} Target;

extern const Target target_file;
extern const Target target_sqlite;
extern const Target target_engine;
extern const Target target_grpc; /* The gRPC target supports only `put` and `get`. */
/* Like target_grpc, but each key stands for 64 keys of etcd, which one transaction puts or gets. */
extern const Target target_grpc_batch;
#ifdef HAVE_HIREDIS
extern const Target target_redis;
#endif
#ifdef HAVE_CURL
extern const Target target_etcd;
#endif
