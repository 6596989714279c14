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
    uint64_t deadline_us;            /* the deadline that is passed to the callback */
    uint64_t abandoned_us;           /* from this time on, no caller waits for the request */
    void *tag;                       /* for the owner's use */
};

/* All zero is an empty round. */
struct zn_round {
    /* The owner sets these. They do not change while the round runs. */
    uint64_t term;
    uint64_t last_index; /* the log's last index; the state has applied it */
    uint64_t time_us;    /* the time of the log, for all entries of the round */
    uint64_t clock_us;   /* the clocks of the majority, which may be behind time_us; or 0 */
    uint64_t slice_us;   /* once the round has run this long, no further request begins */
    struct zn_round_request *requests;
    uint32_t requests_n, requests_max;

    /* The position in `requests` of the next request to execute. zn_round_cut() moves it past the
     * end. */
    atomic_uint next_request;

    /* These belong to the run. */
    struct zmqnet_txn txn;
    struct zn_raft_arena arena;
    struct zn_raft_command **entries; /* references; the owner may take them, and leave NULL */
    uint32_t entries_n, entries_max;
    uint64_t entries_bytes;
    /* The last entry resets the log's time to clock_us. No request may follow it in this round,
     * because that request would still see the old time. */
    bool resets_time;
    /* The last request publishes a migration, whose remaining entries are encoded only when the log
     * has room for them. NULL if no entries remain. */
    struct zn_tree_diff *publication;
    const struct zn_round_request *publisher;
};

/* ---- in the loop ---- */

/* Adds a reference to the command. Returns false if memory is short. */
bool zn_round_add(struct zn_round *round, struct zn_round_request request);
/* Stops further requests from beginning, and returns how many have begun. The requests that have
 * begun are the first ones of the round, and each of them gets its entries. Call it once for each
 * round, while the round runs or afterwards. */
uint32_t zn_round_cut(struct zn_round *round);
/* After the run: adds the next entry of the publication. Returns false if memory is short. */
bool zn_round_continue(struct zn_round *round, size_t entry_bytes_max);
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
/* Removes the round's writes from the record store again. Returns 0 or ZMQNET_ENOMEM. After an
 * error from this function or from zn_round_execute(), the replica must stop. */
int zn_round_end(struct zn_round *round);

#endif
