/* SPDX-License-Identifier: MIT */
/*
 * Checks the history of all logs of a run, as their callers see it.
 *
 * The replicated state is a list of appends. The lists of all logs form one tree, which branches
 * where a recovery continues a log under a new id. A *link* is a node of that tree, and stands for
 * the list that ends there. Link 0 is the empty list.
 *
 *   - The acknowledged lists of one log id are prefixes of each other.
 *   - The *floor* of a log is its longest acknowledged list. An append lands after the floor of the
 *     time when it began.
 *   - An acknowledged list contains no append twice, and none that has ended as "never applied".
 */
#ifndef ZN_SIM_MANAGED_LEDGER_H
#define ZN_SIM_MANAGED_LEDGER_H

#include "sim/managed/fleet.h"

/* An append or a broadcast. Its body is its id. It is never freed. */
struct sim_call {
    uint64_t id;
    struct sim_host *caller; /* NULL for a thief */
    const struct sim_credential *credential;
    uint64_t begun_us;
    unsigned log;   /* of an append */
    bool was_ready; /* the caller is a machine of the cluster, whose log was ready */
    bool is_never_applied;
    uint64_t last_link; /* the newest link that ends with this append, or 0 */
    bool is_in_acknowledged_list;
};

struct sim_call *sim_ledger_call_new(struct sim_host *caller,
                                     const struct sim_credential *credential);
/* Returns the call with this body. Fails the run if there is none. */
struct sim_call *sim_ledger_call_of(const void *body, size_t bytes);

/* Returns the link for the list `link` followed by the append. */
uint64_t sim_ledger_extend(uint64_t link, struct sim_call *append);
/* Checks and records that the append was acknowledged as the end of `link` in this log. */
void sim_ledger_acknowledge(const struct sim_call *append, uint64_t log_id, uint64_t link);
void sim_ledger_never_applied(struct sim_call *append);

uint64_t sim_ledger_floor(uint64_t log_id);
/* Returns how many of the last appends of the list `floor` the list `link` lacks. */
uint64_t sim_ledger_count_lost(uint64_t floor, uint64_t link);

#endif
