/* SPDX-License-Identifier: MIT */
/*
 * Checks that each log is linearizable (Herlihy and Wing, 1990), as its clients see it.
 *
 * The replicated object is a list that only grows, and each result names the list as it then was,
 * by length and hash. So there is no search for an order: the first replica to apply an append
 * fixes its position, and everything else has to agree.
 *
 *   - Every state, wherever it is applied, loaded or read, is a prefix of the one list.
 *   - An append has one position at most, and none after "never applied".
 *   - The *floor* is the longest list that any client has been told of. A call that begins later
 *     sees at least that, and an append lands after it. So nothing acknowledged is ever lost.
 */
#ifndef ZN_SIM_HISTORY_H
#define ZN_SIM_HISTORY_H

#include "sim/world.h"

struct sim_append {
    uint64_t id;
    uint64_t floor;    /* when it began */
    uint64_t position; /* from 1; 0: not applied */
    bool never;        /* its client was told that it will not be applied */
};

uint64_t sim_history_floor(unsigned log);
/* The longest list that any replica has applied. */
uint64_t sim_history_length(unsigned log);
/* The model of the records after so many appends, which must have been applied. */
uint64_t sim_history_model(unsigned log, uint64_t length);

/* A replica has this state, and has told no client. */
void sim_history_state(const struct sim_host_log *at, const struct sim_state *state);
/* The replica has applied the append to a state that was checked, and now has `at->state`. */
void sim_history_applied(const struct sim_host_log *at, struct sim_append *append);
/* After that, unless the entry is from a backup. */
void sim_history_time(const struct sim_host_log *at, const struct zmqnet_entry *entry);

/* What clients are told. */
void sim_history_acked(const struct sim_host_log *at, const struct sim_append *append,
                       const struct sim_state *result);
void sim_history_never(const struct sim_host_log *at, struct sim_append *append);
void sim_history_read(const struct sim_host_log *at, uint64_t floor,
                      const struct sim_state *result);

/* A backup, begun at this floor, reaches up to this entry. */
void sim_history_backup(const struct sim_host_log *at, uint64_t floor, uint64_t index);

/* All programs have stopped, and a backup will be restored that has to reach `floor`. The next
 * state that is seen says where the list goes on. */
void sim_history_rewind(unsigned log, uint64_t floor);

#endif
