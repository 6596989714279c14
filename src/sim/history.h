/* SPDX-License-Identifier: MIT */
/*
 * Checks that each log is linearizable (Herlihy and Wing, 1990), as its clients see it.
 *
 * The replicated object is a list that only grows, and each result identifies the list at that
 * moment by its length and hash. The checker therefore need not search for an order. The first
 * replica that applies an append fixes its position, and all later observations must agree.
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
    uint64_t floor;    /* the log's floor (defined above) when the append began */
    uint64_t position; /* position in the list, counted from 1, or 0 if not applied */
    bool is_lost;      /* it was applied after the images to which the machines were reverted */
    bool never;        /* the client was told that the append will never be applied */
};

uint64_t sim_history_floor(unsigned log);
/* Returns the length of the longest list that any replica has applied. */
uint64_t sim_history_length(unsigned log);
/* Returns how many results clients have received. */
uint64_t sim_history_answers_n(unsigned log);
/* Returns the number of the model (model.h) that describes a transactional log's records after
 * `length` appends. These appends must have been applied. */
uint64_t sim_history_model(unsigned log, uint64_t length);

/* Checks a state that a replica holds, but has not reported to any client. */
void sim_history_state(const struct sim_host_log *at, const struct sim_state *state);
/* Checks and records that the replica has applied the append. The previous state must have been
 * checked, and the new state is `at->state`. */
void sim_history_applied(const struct sim_host_log *at, struct sim_append *append);
/* Checks that a leader has assigned the entry's time, and that the time is not before that of the
 * previous append or of a reset since then. Call this after sim_history_applied(), unless the entry
 * comes from a backup. */
void sim_history_time(const struct sim_host_log *at, const struct zmqnet_entry *entry);
/* Records that an entry after the replica's last append has set the log's time back. */
void sim_history_reset_time(const struct sim_host_log *at, const struct zmqnet_entry *entry);

/* These three functions check a result that a client has received: an acknowledged append, an
 * append that was "never applied", and a read. */
void sim_history_acked(const struct sim_host_log *at, const struct sim_append *append,
                       const struct sim_state *result);
void sim_history_never(const struct sim_host_log *at, struct sim_append *append);
void sim_history_read(const struct sim_host_log *at, uint64_t floor,
                      const struct sim_state *result);

/* Checks that a backup which ends at the entry `index` contains the first `floor` appends. `floor`
 * is the value of sim_history_floor() when the backup began. */
void sim_history_backup(const struct sim_host_log *at, uint64_t floor, uint64_t index);

/* Checks the state that a replica has loaded from a snapshot which ends at the entry `index`. */
void sim_history_loaded(const struct sim_host_log *at, uint64_t index,
                        const struct sim_state *state);

/* Tells the checker that a restore may shorten the list of appends. Call this when all programs
 * have stopped and a backup is about to be restored. The backup must contain at least the first
 * `floor` appends. The next state that the checker sees determines where the list continues. */
void sim_history_rewind(unsigned log, uint64_t floor);
/* Shortens the list to `length` appends, because the machines were reverted. Call this when all
 * programs have stopped. A replica with a later image may hold the lost appends, but no client may
 * see them. */
void sim_history_revert(unsigned log, uint64_t length);

#endif
