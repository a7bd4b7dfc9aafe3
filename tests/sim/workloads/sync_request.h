/* sync_request.h - synchronous requests for the phases of a simulated run.
 *
 * Each function that takes or makes a request submits it to the coordinator and runs the
 * simulation until the answer arrives. Only one such request may be pending at a time, and the
 * simulator has one thread. The run fails if the daemon is down or if no answer arrives within
 * 60 simulated seconds.
 */
#pragma once

#include "tests/sim/sim.h"

/* Submits `request`, waits for the answer and returns the same request, which the caller still
 * owns. The request must not have a `done` callback. */
QfsRequest *sim_sync_request(Sim *sim, QfsRequest *request);
/* Submits `request`, waits for the answer, frees the request and returns its status. */
QfsStatus sim_sync_request_status(Sim *sim, QfsRequest *request);
/* Returns all entries of the directory in an array that the caller owns. The run fails if the
 * listing fails. */
GPtrArray *sim_sync_list(Sim *sim, const char *dir);

/* Checks that all replicas of `key` store the same version of it. */
void sim_check_replicas_agree(Sim *sim, const char *key);
