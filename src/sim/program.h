/* SPDX-License-Identifier: MIT */
/*
 * The program that every replica runs. It is deterministic, and shows all that it is given to the
 * checks. Its callbacks are slow or hang when their machine says so, unless they run in the loop.
 */
#ifndef ZN_SIM_PROGRAM_H
#define ZN_SIM_PROGRAM_H

#include "sim/history.h"
#include "sim/receipts.h"

/* The body of an entry or of a message: its id, and bytes that follow from the id. */
struct sim_body {
    uint64_t id;
    size_t bytes;
    const struct sim_host *stolen_from; /* it is sent with a revoked key of this host, or NULL */
    struct zmqnet_id entry_id;          /* under which it was applied */
    uint32_t cost_ms;  /* how long `apply` or `query` takes for it, while sim_world.has_costs */
    bool has_run;      /* one of these has begun, at any replica */
    bool was_changed;  /* a changed program has applied it (struct sim_change) */
    bool is_long_poll; /* `query` never answers it */
    bool is_answered_later;
    bool is_constant; /* `query` takes `rerun_ms`, and replies nothing */
    struct sim_append append;
    struct sim_message message;
};

struct sim_body *sim_body_new(size_t bytes);
/* Of all calls so far, with some for what each needs beside its body. */
uint64_t sim_bodies_bytes(void);
/* To free with sim_free(). */
void *sim_body_encode(const struct sim_body *body);

/* At the start of a process: sets the state, and returns the callbacks. */
struct zmqnet_raft_options sim_program_open(struct sim_host_log *log);
/* The library lets the program use its state in this way. */
void sim_program_check_state(const struct sim_host_log *log, const char *use);
/* At the start of a callback of the log, other than those for snapshots. */
void sim_program_enter(struct sim_host_log *log, const char *callback);
/* Answers the queries that have returned ZMQNET_LATER, each with the state of that moment. */
void sim_program_answer_later(struct sim_host_log *log);
/* A zmqnet_handler, whose `arg` is the host. */
int sim_program_handle(zmqnet_node *node, const struct zmqnet_message *message, void *host);

#endif
