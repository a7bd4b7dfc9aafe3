/* client.h - a simulated client that runs one operation at a time.
 *
 * The client owns the requests of its current operation and the bytes read so far. workload.c
 * and phases.c choose the operations, and history.c checks the answers.
 *
 * A get is one GET request followed by READ requests until the value is complete. It restarts if
 * part of the value is overwritten in between. A staged write is a series of STAGE requests
 * followed by one WRITE. Every other operation is one request. The run fails if a request is not
 * answered by its deadline. Clients run on the simulator's only thread.
 */
#pragma once

#include "tests/sim/checks/history.h"

typedef enum { SEEK_NOT_YET, SEEK_DATA_NEXT, SEEK_HOLE_NEXT, SEEK_OVER } SimSeek;

typedef struct SimClient SimClient;
struct SimClient {
  Sim *sim;
  guint id;
  SimOp *op; /* The current operation, or NULL if the client is idle. */
  void (*on_idle)(SimClient *client);
  gint64 asked_us;    /* Time at which the pending request was submitted or last made progress. */
  SimCachedGet asked; /* Conditions for caching the answer of the pending GET. */
  guint run;          /* Run of the daemon that received the pending request. */
  guint power_losses; /* Number of power failures before the current operation began. */

  QfsRequest *got; /* The answered GET request whose value is being read. */
  QfsObjectId pinned;
  GByteArray *bytes;
  guint tries;
  gboolean slow;     /* TRUE if the client pauses between the requests of this operation. */
  QfsRequest *later; /* The READ request to submit after the current pause. */
  SimSeek seek;      /* Progress of the search for holes that may follow a complete read. */
  guint64 sought;

  GBytes *staging; /* The value that is being staged. */
  gsize staged;
  QfsObjectId object;
};

/* Initialises an idle client. The client calls `on_idle` whenever an operation has ended. */
void sim_client_init(SimClient *client, Sim *sim, guint id, void (*on_idle)(SimClient *client));
/* Frees the client's requests and buffers. */
void sim_client_clear(SimClient *client);

/* Restarts the deadlines of the requests that have made progress, such as a write that has read
 * the chunk that it changes. Must be called after every event. */
void sim_clients_note_progress(Sim *sim);

/* Starts `op`, which the caller has created with sim_history_begin and filled in. The client
 * must be idle. If `staged` is TRUE, a write stages its chunks first and then publishes them. */
void sim_client_run(SimClient *client, SimOp *op, gboolean staged);
