/* past.h - with --past: the store keeps moments, and a client reads them while all else goes on.
 *
 * When the coordinator takes a moment, the history says what each key may be at it: not older than
 * what a client knew of by then, and made by no operation that began later. Every reading of one
 * moment must also agree with every other, by GET and by LIST, whatever failed in between.
 *
 * All functions accept a world without a past.
 */
#pragma once

#include "sim.h"

SimPast *sim_past_new(Sim *sim); /* NULL without --past; sets the store's options */
void sim_past_free(SimPast *past);
void sim_past_after_event(Sim *sim);
void sim_past_start(Sim *sim);
void sim_past_stop(Sim *sim);
/* At rest: each snapshot is there, and all of each moment can be read. */
void sim_past_check(Sim *sim, const char *when);
/* Ends all moments, and checks that no past version is left. */
void sim_past_end(Sim *sim);
