/* SPDX-License-Identifier: MIT */
/*
 * The owner of a struct zn_calls, without a group, a Raft instance or a node. The linker sends the
 * calls of the node's functions and of the clock here (--wrap, see tests/meson.build). The test's
 * thread is the loop, and time passes only in pass_time().
 */
#ifndef ZN_TESTS_CALLS_DRIVER_H
#define ZN_TESTS_CALLS_DRIVER_H

#include <semaphore.h>

#include "base/units.h"
#include "log/actor/runtime.h"
#include "log/calls/calls.h"
#include "log/calls/proposals.h"

enum { SELF, BRAVO, CHARLIE, REPLICAS };

#define TIMEOUT_US (10 * ZN_SECOND)

struct owner {
    struct zmqnet_raft_options options;
    struct zn_replica replicas[REPLICAS];
    struct zn_roster roster;
    struct zn_runtime runtime;
    struct zn_shared_calls shared;
    struct zn_actor actor;
    struct zn_calls calls;

    /* What the calls are told, and how their requests are answered. */
    struct zn_leader_facts facts;
    enum zn_propose_outcome propose_outcome;
    bool is_current;
    uint64_t revoked_owner; /* 0: no key is revoked */

    /* What they have asked for. */
    unsigned proposed_n;
    struct zn_raft_command *proposed; /* a reference to the last one */
    uint64_t budget_us;               /* of that one */
    uint64_t read_id;                 /* of the last ReadIndex */
    unsigned polls_answered_n;
    int poll_status; /* of the last answer to a long poll */
};

extern struct owner owner;

/* How a call has ended. */
struct outcome {
    unsigned n; /* how often its callback has run */
    int status, code;
    uint64_t index;
    struct zmqnet_retry_token retry_token;
};

/* For TEST_WITH(). This replica keeps a state and is serving, and bravo leads in term 1. */
int open_owner(void **state);
int close_owner(void **state);

void pass_time(uint64_t duration_us);
/* The proposals' part of a turn. */
void take_turn(void);
/* Both block, and fail the test if nothing happens. The second one waits until another thread has
 * asked for a turn. */
void await_post(sem_t *semaphore);
void await_wake(void);

/* Both begin a call of the replica's own program, which ends in `outcome`. */
void append(const char *body, enum zn_completion_kind kind, struct outcome *outcome);
void read_state(enum zn_completion_kind kind, struct outcome *outcome);
/* The `done` of such an append. */
void note_result(const zmqnet_result *result, void *outcome);

#endif
