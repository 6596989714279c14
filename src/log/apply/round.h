/* SPDX-License-Identifier: MIT */
/*
 * One round of a transactional log: the leader executes some requests, one after the other, and
 * turns each of them into entries. log/group/round_driver.h has the rules of the protocol.
 *
 * The owner fills the round in the loop. A run of the applier executes it, and leaves the record
 * store as it was. Then the owner appends the entries, or drops them.
 *
 * The round may end before its last request: when its time slice is used up, when its entries have
 * become long, or when the loop cuts it short. The remaining requests are not touched.
 */
#ifndef ZN_LOG_APPLY_ROUND_H
#define ZN_LOG_APPLY_ROUND_H

#include "log/apply/state_machine.h"

struct zn_round_request {
    struct zn_raft_command *command; /* a reference */
    uint64_t deadline_us;            /* for the callback */
    uint64_t abandoned_us;           /* from then on, no caller waits for it any more */
    void *tag;                       /* the owner's */
};

/* All zero is an empty round. */
struct zn_round {
    /* The owner sets these. They do not change while the round runs. */
    uint64_t term;
    uint64_t last_index; /* of the log, which the state has applied */
    uint64_t time_us;    /* of the log, for all entries of the round */
    uint64_t slice_us;   /* after this time, no further request begins */
    struct zn_round_request *requests;
    uint32_t requests_n, requests_max;

    atomic_uint next_request; /* the run takes requests from here */

    /* These belong to the run. */
    struct zmqnet_txn txn;
    struct zn_raft_arena arena;
    struct zn_raft_command **entries; /* references; the owner may take them, and leave NULL */
    uint32_t entries_n, entries_max;
    uint64_t entries_bytes;
};

/* ---- in the loop ---- */

/* Adds a reference to the command. Returns false if memory is short. */
bool zn_round_add(struct zn_round *round, struct zn_round_request request);
/* Lets no further request begin, and returns how many have begun. Those are the first ones, and
 * each of them gets its entries. Call it once for each round, while the round runs or
 * afterwards. */
uint32_t zn_round_cut(struct zn_round *round);
/* After the run: drops the requests and the entries. */
void zn_round_clear(struct zn_round *round);
/* Frees the memory of an empty round. */
void zn_round_shrink(struct zn_round *round);

/* ---- in a run of the applier ---- */

/* Returns the next request, which must then be executed; or NULL if the round is over. */
const struct zn_round_request *zn_round_take_request(struct zn_round *round);
/* Calls `execute`, unless the request is a retry, and adds the entries. Returns 0 or
 * ZMQNET_ENOMEM. */
int zn_round_execute(struct zn_round *round, struct zn_state_machine *machine,
                     const struct zn_round_request *request, uint64_t now_us);
/* Takes the writes of the round out of the store again. Returns 0 or ZMQNET_ENOMEM. After an error
 * of either function, the replica has to stop. */
int zn_round_end(struct zn_round *round);

#endif
